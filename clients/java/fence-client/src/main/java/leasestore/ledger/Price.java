package leasestore.ledger;

/** What an order costs, in the currency's smallest unit. */
public record Price(String currency, long amount) {}
