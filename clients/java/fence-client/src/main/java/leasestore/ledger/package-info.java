/** The reward ledger in PostgreSQL, over JDBC. Start with {@link leasestore.ledger.Ledger}. */
package leasestore.ledger;
