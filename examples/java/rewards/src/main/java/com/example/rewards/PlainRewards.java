package com.example.rewards;

import java.sql.SQLException;
import java.time.Duration;
import javax.sql.DataSource;
import leasestore.client.FenceClient;
import leasestore.client.Lease;

/** The claim of {@link Rewards}, without Spring. */
public record PlainRewards(FenceClient client, DataSource database) {
    public String grant(long player, String event) throws SQLException {
        try (Lease lease = client.lease("lock:player-" + player).waitUpTo(Duration.ofSeconds(10)).acquire();
             var connection = database.getConnection();
             var takeOver = connection.prepareStatement("SELECT ledger.ledger_take_over(?, ?)");
             var claim = connection.prepareStatement(
                 "SELECT outcome FROM ledger.ledger_claim_items(?, ?, ?, ?, ?::jsonb, credited => true)")) {
            takeOver.setString(1, lease.name());
            takeOver.setLong(2, lease.token());
            claim.setString(1, lease.name());
            claim.setLong(2, lease.token());
            claim.setLong(3, player);
            claim.setString(4, event);
            claim.setString(5, "{\"gold\": 500}");
            connection.setAutoCommit(false);
            try {
                takeOver.execute();
                var row = claim.executeQuery();
                row.next();
                String outcome = row.getString("outcome");
                // If it is "applied", credit the wallet here.
                connection.commit();
                return outcome;
            } catch (Exception error) {
                connection.rollback();
                throw error;
            }
        }
    }
}
