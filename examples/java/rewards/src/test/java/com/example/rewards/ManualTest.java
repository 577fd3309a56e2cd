package com.example.rewards;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.regex.Pattern;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** The code in the manual is copied from the examples, whose tests run it. */
class ManualTest {
    private static final Pattern BLOCK = Pattern.compile("```(?:java|xml|properties|sql)\n(.*?)```", Pattern.DOTALL);

    @ParameterizedTest
    @CsvSource({"java.md, rewards payments", "spring.md, rewards ../../clients/java/fence-client-spring-boot", "from-redis.md, from-redis"})
    void everyBlockIsPartOfTheExample(String page, String examples) throws IOException {
        var sources = new StringBuilder();
        for (String example : examples.split(" ")) {
            try (var files = Files.walk(Path.of("..", example))) {
                for (Path file : files.filter(path -> path.toString().matches("((?!/target/).)*\\.(java|xml|properties|sql)")).toList()) {
                    sources.append(withoutSpace(Files.readString(file)));
                }
            }
        }
        List<String> blocks = BLOCK.matcher(Files.readString(Path.of("../../../docs/start", page))).results().map(block -> block.group(1)).toList();
        assertFalse(blocks.isEmpty());
        blocks.forEach(block -> assertTrue(sources.toString().contains(withoutSpace(block)), block));
    }

    private static String withoutSpace(String text) {
        return text.replaceAll("\\s", "");
    }
}
