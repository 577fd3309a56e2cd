// Sells gold through Apple's App Store. Copy ../stripe/purchases.ts next to this file. The ledger needs kept balances or a
// wallet function that takes spends. A player's id is a UUID in lower case, which the app passes as each purchase's
// `appAccountToken`.

import {
    type AppStoreServerAPIClient,
    Environment,
    type JWSTransactionDecodedPayload as Transaction,
    type SignedDataVerifier,
    VerificationException,
    VerificationStatus,
} from "@apple/app-store-server-library";
import { type Ledger, NotGrantedError } from "fence-client";

import { reconcile, type Refunded } from "./purchases.js";

/** One of Apple's environments. */
export interface Server {
    api: AppStoreServerAPIClient;
    verifier: SignedDataVerifier;
}

export interface AppStore {
    production: Server;
    /** App Review and TestFlight buy here, for free, also with your production build. */
    sandbox: Server;
    /** The players whose sandbox purchases are paid: the accounts that you give to App Review. */
    reviewers: ReadonlySet<string>;
}

/** The gold in each product. */
const GOLD = new Map([["com.example.gold500", 500]]);
/** Apple states a refund in thousandths of a percent. */
const WHOLE = 100_000;

/** The sandbox comes first, because only its verifier names the environment as its reason for refusing the other's notice. */
async function verified<T>(store: AppStore, decode: (verifier: SignedDataVerifier) => Promise<T>): Promise<T> {
    try {
        return await decode(store.sandbox.verifier);
    } catch (error) {
        const status = error instanceof VerificationException ? error.status : undefined;
        if (status !== VerificationStatus.INVALID_ENVIRONMENT) throw error;
        return decode(store.production.verifier);
    }
}

async function currentTransaction({ api, verifier }: Server, id: string): Promise<Transaction> {
    const { signedTransactionInfo = "" } = await api.getTransactionInfo(id);
    return verifier.verifyAndDecodeTransaction(signedTransactionInfo);
}

/** When Apple reverses a refund, it removes both fields. */
function refundedOf({ revocationDate, revocationPercentage = WHOLE }: Transaction): Refunded {
    return { refunded: revocationDate === undefined ? 0 : revocationPercentage, price: WHOLE };
}

/** The player to whom a purchase was granted. A refund of nothing changes nothing, and names that player. */
async function ownerOf(ledger: Ledger, sourceKey: string): Promise<string | null> {
    try {
        return (await ledger.refundPart({ sourceKey, refunded: 0, price: WHOLE, reason: "look-up" })).player;
    } catch (error) {
        if (error instanceof NotGrantedError) return null;
        throw error;
    }
}

async function sync(ledger: Ledger, store: AppStore, signedTransaction: string, reporter?: string): Promise<void> {
    const signed = await verified(store, (verifier) => verifier.verifyAndDecodeTransaction(signedTransaction));
    const { transactionId: id = "", environment, appAccountToken, productId = "", quantity = 1 } = signed;
    const gold = GOLD.get(productId);
    if (!gold) return;
    const isSandbox = environment !== Environment.PRODUCTION;
    const sourceKey = isSandbox ? `apple-sandbox:${id}` : `apple:${id}`;
    const event = isSandbox ? `sandbox-purchase:${id}` : `purchase:${id}`;

    // An offer code is redeemed without a token. Its purchase belongs to the first player whose app reports it.
    const player = appAccountToken || (await ownerOf(ledger, sourceKey)) || reporter;
    if (!player) return;
    if (isSandbox && !store.reviewers.has(player)) {
        if (reporter) throw new Error(`${player} has bought in the sandbox, and is not one of the reviewers`);
        return;
    }

    const server = isSandbox ? store.sandbox : store.production;
    const askApple = async (): Promise<Refunded> => refundedOf(await currentTransaction(server, id));
    const purchase = { player, event, sourceKey, items: { gold: gold * quantity } };
    if (!(await ledger.get({ player, event }))) {
        if ((await askApple()).refunded < WHOLE) await ledger.grant(purchase);
        // A void before the grant would leave the key without an owner.
        else if (!appAccountToken) return;
    }
    await reconcile(ledger, purchase, askApple);
}

/**
 * Call it when the app of a signed-in player reports a purchase, with the transaction's `jwsRepresentation`. A transaction id
 * would not do, because another player could guess that of an offer code. It is safe to repeat.
 */
export function syncPurchase(ledger: Ledger, store: AppStore, player: string, signedTransaction: string): Promise<void> {
    return sync(ledger, store, signedTransaction, player);
}

/** Takes the `signedPayload` of a server notification. If it throws, respond with an error, so that Apple retries. */
export async function handleNotification(ledger: Ledger, store: AppStore, signedPayload: string): Promise<void> {
    const { data } = await verified(store, (verifier) => verifier.verifyAndDecodeNotification(signedPayload));
    if (data?.signedTransactionInfo) await sync(ledger, store, data.signedTransactionInfo);
}
