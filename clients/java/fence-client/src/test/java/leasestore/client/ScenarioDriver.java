package leasestore.client;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;

/** The Java side of tests/clients/scenarios.py, which describes the protocol. */
final class ScenarioDriver {
    private ScenarioDriver() {}

    public static void main(String[] arguments) {
        var leases = new HashMap<String, Lease>();
        String clusterId = arguments.length > 1 ? arguments[1] : null;
        try (FenceClient client = FenceClient.builder(arguments[0]).clusterId(clusterId).connect()) {
            System.out.println("ready");
            new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8)).lines()
                .forEach(line -> System.out.println(run(client, leases, line.split(" "))));
        }
    }

    private static String run(FenceClient client, Map<String, Lease> leases, String[] words) {
        String name = words[1];
        try {
            switch (words[0]) {
                case "acquire":
                    Lease lease = client.lease(name).ttl(millis(words[2])).waitUpTo(millis(words[3])).acquire();
                    leases.put(name, lease.onLost(lost -> System.out.println("lost " + name + " " + lost.getMessage())));
                    return "granted " + lease.token();
                case "check":
                    return leases.get(name).isValid() ? "valid" : "invalid";
                case "release":
                    leases.remove(name).release();
                    return "released";
                default:
                    throw new IllegalArgumentException("unknown command " + words[0]);
            }
        } catch (LeaseHeldException held) {
            return "held";
        } catch (LeaseException error) {
            return error instanceof LeaseLostException && words[0].equals("release") ? "gone" : "error " + error.getMessage();
        }
    }

    private static Duration millis(String text) {
        return Duration.ofMillis(Long.parseLong(text));
    }
}
