/** Leases with fencing tokens from lease-store. Start at {@link leasestore.client.FenceClient}. */
package leasestore.client;
