// The parts of the service's replies that the page reads. /openapi.json describes them. Numbers are decimal strings.

export type Child = Node | string | false | null | undefined;

/** A view's heading and content. */
export interface View {
    kind: string;
    id?: string;
    content: Child[];
}

export type Amounts = Record<string, string>;

export interface Entry {
    recorded_at_ms: string;
    kind: string;
    reward_event_id: string;
    items: Amounts;
    balances: Amounts | null;
    unapplied: string[];
    in_doubt: string[];
    discarded: string[];
    source_key: string | null;
    reason: string | null;
    metadata: Record<string, string>;
}

export interface Owed {
    delivery_id: string;
    amount: string;
}

export interface Purchase {
    source_key: string;
    player_id: string | null;
    voided: boolean;
    void_reason: string | null;
    entries: Entry[];
    owed: Owed[];
}

export interface Delivery {
    delivery_id: string;
    receipt: {
        player_id: string;
        reward_event_id: string;
        item: string;
        amount: string;
        source_key?: string;
    };
    reversal: { reason: string } | null;
    owed?: Owed[];
    delivery: { outcome: string; note: string; at_ms?: string };
    retry?: "allowed" | "with_reversal" | "needs_reason" | "grant_first" | "taken_back" | "needs_wallet";
}

export interface Payment {
    state: string;
    needs_operator: boolean;
    blocked_by: string | null;
    attempt: {
        order_id: string;
        attempt_id: string;
        amount: string;
        currency: string;
        status: string;
        started_at_ms: string;
        finding: { note: string; reason: string | null } | null;
        details?: {
            gateway?: string;
            reference?: string;
            charged_amount?: string;
            recording?: string;
            closed_reason?: string;
            extra_charges?: string[];
        };
    };
}

export type Column = "grants" | "purchases" | "exchanges" | "spends" | "refunds" | "reversals" | "adopted";
export type ReportRow = { day: string; item: string } & Record<Column, string>;

/** The reply of each route below /v1/. */
export interface Replies {
    outbox: { deliveries: Delivery[]; next: string | null };
    "payment-states": { attempts: Payment[]; others: Payment[]; unlisted: string };
    "players/-/balances": { balances: Amounts };
    "players/-/totals": { totals: { item: string; net: string }[] };
    "purchases/-": { purchases: Purchase[] };
    report: { from: string; to: string; rows: ReportRow[] };
    statements: { entries: Entry[]; next: unknown };
}
