// A model of the App Store's production and sandbox servers, written from their documentation. Apple's library verifies its
// signatures against a root of the tests' own, and sends no request over the network.

import { sign, X509Certificate } from "node:crypto";

import {
    APIError,
    AppStoreServerAPIClient,
    Environment,
    type JWSTransactionDecodedPayload as Transaction,
    SignedDataVerifier,
} from "@apple/app-store-server-library";

import type { Server } from "./app-store.js";
import { AUTHORITY, END_ENTITY, issue } from "./certificates.js";

const BUNDLE_ID = "com.example";
const APP_APPLE_ID = 1234;

// The library requires Apple's marks on these two.
const root = issue("/CN=Root", [AUTHORITY]);
const intermediate = issue("/CN=Developer Relations", [AUTHORITY, "1.2.840.113635.100.6.2.1=ASN1:NULL"], root);
const signer = issue("/CN=Receipt Signing", [END_ENTITY, "1.2.840.113635.100.6.11.1=ASN1:NULL"], intermediate);
const x5c = [signer, intermediate, root].map(({ cert }) => new X509Certificate(cert).raw.toString("base64"));

function signed(payload: object): string {
    const parts = [{ alg: "ES256", x5c }, payload].map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"));
    const text = parts.join(".");
    const signature = sign("sha256", Buffer.from(text), { key: signer.key, dsaEncoding: "ieee-p1363" });
    return `${text}.${signature.toString("base64url")}`;
}

export class AppleMock implements Server {
    readonly api: AppStoreServerAPIClient;
    readonly verifier: SignedDataVerifier;
    /** Production refuses every request until the app's first release. */
    isReleased = true;
    readonly #transactions = new Map<string, string>();

    constructor(private readonly environment: Environment) {
        this.api = new AppStoreServerAPIClient(signer.key, "key", "issuer", BUNDLE_ID, environment);
        Reflect.set(this.api, "makeFetchRequest", (path: string) => this.#serve(path));
        this.verifier = new SignedDataVerifier([Buffer.from(root.cert)], false, environment, BUNDLE_ID, APP_APPLE_ID);
    }

    /** Creates or replaces a transaction, and returns what the app gets. */
    put(transaction: Transaction): string {
        const text = signed({ bundleId: BUNDLE_ID, environment: this.environment, ...transaction });
        this.#transactions.set(`/inApps/v1/transactions/${String(transaction.transactionId)}`, text);
        return text;
    }

    notification(notificationType: string, signedTransactionInfo: string): string {
        const { environment } = this;
        const appAppleId = environment === Environment.PRODUCTION ? APP_APPLE_ID : undefined;
        return signed({ notificationType, data: { bundleId: BUNDLE_ID, appAppleId, environment, signedTransactionInfo } });
    }

    #serve(path: string): Response {
        if (!this.isReleased) return new Response(null, { status: 401 });
        const signedTransactionInfo = this.#transactions.get(path);
        if (signedTransactionInfo) return Response.json({ signedTransactionInfo });
        return Response.json({ errorCode: APIError.TRANSACTION_ID_NOT_FOUND }, { status: 404 });
    }
}
