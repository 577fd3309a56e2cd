import com.example.rewards.PlainRewards;
import java.util.Scanner;
import javax.sql.DataSource;
import leasestore.client.FenceClient;
import leasestore.ledger.Ledger;
import org.flywaydb.core.Flyway;
import org.postgresql.ds.PGSimpleDataSource;

/**
 * Runs Flyway and the Java guide's program for entry-points.sh, in one JVM. The arguments are the store, a player and an event.
 * Each line of input has an action and a JDBC URL, and gets one line of output.
 */
final class EntryPoints {
  private EntryPoints() {}

  public static void main(String[] arguments) {
    try (var client = FenceClient.connect(arguments[0]); var input = new Scanner(System.in)) {
      while (input.hasNext()) {
        String action = input.next();
        var database = new PGSimpleDataSource();
        database.setURL(input.next());
        database.setUser("owner");
        System.out.println(switch (action) {
          case "prepare" -> migrate(database, "1");
          case "migrate" -> migrate(database, "latest");
          case "install" -> install(client, database);
          case "grant" -> grant(client, database, Long.parseLong(arguments[1]), arguments[2]);
          default -> throw new IllegalArgumentException("unknown action " + action);
        });
      }
    }
  }

  private static String migrate(DataSource database, String target) {
    return Flyway.configure().dataSource(database).target(target).load().migrate().targetSchemaVersion;
  }

  private static String install(FenceClient client, DataSource database) {
    Ledger.create(client, database).installSchema();
    return "installed";
  }

  private static String grant(FenceClient client, DataSource database, long player, String event) {
    return new PlainRewards(client, database).grant(player, event) ? "applied" : "replayed";
  }
}
