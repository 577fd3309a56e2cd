import org.flywaydb.core.Flyway;

/** Runs Flyway with its default settings on each of the JDBC URLs in the arguments. */
final class Migrate {
  private Migrate() {}

  public static void main(String[] urls) {
    for (String url : urls) {
      Flyway.configure().dataSource(url, "owner", "").load().migrate();
    }
  }
}
