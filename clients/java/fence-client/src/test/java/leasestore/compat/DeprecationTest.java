package leasestore.compat;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.TreeSet;
import java.util.regex.Pattern;
import org.junit.jupiter.api.Test;

/** The compiler refuses current code and examples that use a deprecated name, and the guides' code is that of the examples. */
class DeprecationTest {
    private static final Path ROOT = Path.of("../../..");
    private static final Pattern ROW = Pattern.compile("(?m)^\\| `([\\w.]+)` \\| `([\\w.]+)` \\|$");
    /** Captures the replacement, if the comment has one, and the declared name. */
    private static final Pattern MARK =
        Pattern.compile("(?:@deprecated Use \\{@link ([\\w#]+)}\\.\\s+\\*/\\s+)?@Deprecated.*\\s+public [^({]*?(\\w+) ?[({]");

    @Test
    void theMarksAndTheirReplacementsAreThoseOfTheManual() throws IOException {
        String page = Files.readString(ROOT.resolve("docs/reference/compatibility.md"));
        String section = page.split("# Deprecated in Java\n")[1].split("\n#")[0];
        var listed = new TreeSet<>(ROW.matcher(section).results().map(row -> row.group(1) + " -> " + row.group(2)).toList());
        var marked = new TreeSet<String>();
        for (Path file : mainSources("clients/java")) {
            String type = file.getFileName().toString().replace(".java", "");
            MARK.matcher(Files.readString(file)).results().forEach(mark -> {
                String name = mark.group(2).equals(type) ? type : type + "." + mark.group(2);
                marked.add(name + " -> " + String.valueOf(mark.group(1)).replaceFirst("^#", type + "#").replace('#', '.'));
            });
        }
        assertFalse(listed.isEmpty());
        assertEquals(listed, marked);
    }

    @Test
    void onlyUsesOfJUnitAndJedisSilenceTheCompiler() throws IOException {
        var silenced = new TreeSet<String>();
        for (String directory : List.of("clients/java", "examples/java")) {
            for (Path file : mainSources(directory)) {
                if (Files.readString(file).contains("\"deprecation\"")) {
                    silenced.add(file.getFileName().toString());
                }
            }
        }
        assertEquals(List.of("LeaseStoreExtension.java", "Transport.java"), List.copyOf(silenced));
    }

    private static List<Path> mainSources(String directory) throws IOException {
        try (var files = Files.walk(ROOT.resolve(directory))) {
            return files.filter(file -> file.toString().matches(".*src.main.java.*\\.java")).toList();
        }
    }
}
