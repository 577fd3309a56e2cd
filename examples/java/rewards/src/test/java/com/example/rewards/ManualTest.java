package com.example.rewards;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** The code in the manual is copied from the examples, whose tests run it. */
class ManualTest {
    private static final Pattern BLOCK = Pattern.compile("```(?:java|xml|properties|sql)\n(.*?)```", Pattern.DOTALL);

    @ParameterizedTest
    @CsvSource({
        "start/java.md, rewards payments",
        "leases/spring.md, rewards ../../clients/java/fence-client-spring-boot",
        "leases/from-redis.md, from-redis"})
    void everyBlockIsPartOfTheExample(String page, String examples) throws IOException {
        var sources = new StringBuilder();
        for (String example : examples.split(" ")) {
            try (var files = Files.walk(Path.of("..", example))) {
                for (Path file : files.filter(path -> path.toString().matches("((?!/target/).)*\\.(java|xml|properties|sql)")).toList()) {
                    sources.append(withoutSpace(Files.readString(file)));
                }
            }
        }
        List<String> blocks = BLOCK.matcher(Files.readString(Path.of("../../../docs", page))).results().map(block -> block.group(1)).toList();
        assertFalse(blocks.isEmpty());
        blocks.forEach(block -> assertTrue(sources.toString().contains(withoutSpace(block)), block));
    }

    /** A block begins with the name of its language. The test has assertions where a block has empty lines. */
    @ParameterizedTest
    @CsvSource({"rewards.md", "own-tables.md", "payments.md"})
    void everyCallOfALedgerPageIsTested(String page) throws IOException {
        String tested = withoutSpace(Files.readString(Path.of("src/test/java/com/example/rewards/LedgerPagesTest.java")));
        var blocks = Pattern.compile("```java\n(?:// Java\n)?(.*?)```", Pattern.DOTALL).matcher(Files.readString(Path.of("../../../docs/ledger", page)));
        List<String> parts = blocks.results().flatMap(block -> Stream.of(block.group(1).split("\n\n"))).toList();
        assertFalse(parts.isEmpty());
        parts.forEach(part -> assertTrue(tested.contains(withoutSpace(part)), part));
    }

    @Test
    void theGradleBuildHasTheDependenciesOfTheMavenBuild() throws IOException {
        String page = withoutSpace(Files.readString(Path.of("../../../docs/start/java.md")));
        Set<String> maven = coordinates(page, "<dependency><groupId>(.*?)</groupId><artifactId>(.*?)</artifactId>(?:<version>(.*?)<)?");
        Set<String> gradle = coordinates(page, "(?i)(?:implementation|runtimeOnly)\\(\"([^:\"]+):([^:\"]+)(?::([^\"]+))?\"");
        // The test starter includes Jupiter, and Maven adds the launcher itself.
        gradle.add("org.junit.jupiter:junit-jupiter");
        maven.add("org.junit.platform:junit-platform-launcher");
        assertEquals(maven, gradle);

        String boot = Pattern.compile("<parent>.*?<version>(.*?)<").matcher(page).results().findFirst().orElseThrow().group(1);
        assertTrue(page.contains("id(\"org.springframework.boot\")version\"" + boot + "\""), "the plugin's version must be " + boot);
        assertTrue(page.contains("spring-boot-dependencies:" + boot + "\""), "the platform's version must be " + boot);
    }

    /** The pattern captures a group, an artifact and an optional version. */
    private static Set<String> coordinates(String text, String pattern) {
        return new TreeSet<>(Pattern.compile(pattern).matcher(text).results()
            .map(match -> match.group(1) + ":" + match.group(2) + (match.group(3) == null ? "" : ":" + match.group(3))).toList());
    }

    private static String withoutSpace(String text) {
        return text.replaceAll("\\s", "");
    }
}
