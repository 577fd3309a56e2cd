package com.example.rewards;

import java.sql.SQLException;
import java.time.Duration;
import java.util.UUID;
import javax.sql.DataSource;
import leasestore.client.FenceClient;
import leasestore.client.Lease;

/** The claim of {@link Rewards}, without Spring. */
public record PlainRewards(FenceClient client, DataSource database) {
    public String grant(long player, String event) throws SQLException {
        try (Lease lease = client.lease("lock:player-" + player).waitUpTo(Duration.ofSeconds(10)).acquire();
             var connection = database.getConnection();
             var claim = connection.prepareStatement("SELECT outcome FROM ledger.ledger_claim(?, ?, ?, ?, 'gold', 500, ?)")) {
            claim.setString(1, lease.name());
            claim.setLong(2, lease.token());
            claim.setLong(3, player);
            claim.setString(4, event);
            claim.setObject(5, UUID.randomUUID());
            connection.setAutoCommit(false);
            try {
                var row = claim.executeQuery();
                row.next();
                String outcome = row.getString("outcome");
                // If it is "applied", make your own writes here.
                connection.commit();
                return outcome;
            } catch (Exception error) {
                connection.rollback();
                throw error;
            }
        }
    }
}
