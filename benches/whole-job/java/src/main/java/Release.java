import java.io.File;
import java.io.IOException;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.function.BiConsumer;
import java.util.function.Function;
import javax.sql.DataSource;
import leasestore.client.FenceClient;
import leasestore.ledger.Grant;
import leasestore.ledger.Ledger;

/** The client and the schema in an earlier release's jar. */
final class Release {
    private final ClassLoader loader;

    Release(Path jar) throws IOException {
        List<URL> path = new ArrayList<>(List.of(jar.toRealPath().toUri().toURL()));
        for (String entry : System.getProperty("java.class.path").split(File.pathSeparator)) {
            path.add(Path.of(entry).toUri().toURL());
        }
        loader = new URLClassLoader(path.toArray(URL[]::new), ClassLoader.getPlatformClassLoader());
    }

    String schemaSql() throws ReflectiveOperationException {
        return (String) loader.loadClass(Ledger.class.getName()).getMethod("schemaSql").invoke(null);
    }

    Function<DataSource, Subject.Payer> payers() throws ReflectiveOperationException {
        @SuppressWarnings("unchecked")
        var grants = (Function<DataSource, BiConsumer<Long, String>>)
            loader.loadClass(Grants.class.getName()).getConstructor().newInstance();
        return grants.andThen(grant -> job -> grant.accept(job.player(), job.event()));
    }

    /** Runs in the release's class loader, so it exposes only the JDK's types. */
    public record Grants() implements Function<DataSource, BiConsumer<Long, String>> {
        @Override
        public BiConsumer<Long, String> apply(DataSource pool) {
            Ledger ledger = Ledger.create(FenceClient.connect(System.getenv("LEASE_SENTINELS")), pool);
            return (player, event) -> ledger.grant(Grant.of(player, event).item("gold", Job.GOLD));
        }
    }
}
