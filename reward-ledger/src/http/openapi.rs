//! Completes the generated OpenAPI description with what the routes share and what a derive cannot express.
#![expect(
    clippy::indexing_slicing,
    reason = "indexing a JSON object inserts a missing key"
)]

use axum::http::header;
use axum::response::{IntoResponse, Response};
use serde_json::{Value, json};
use utoipa::openapi::OpenApi;

use super::roles::is_support_route;

/// The problem responses, with the descriptions that they get unless a route has its own.
const PROBLEMS: [(&str, &str); 10] = [
    ("400", "Invalid or repeated field, named in field"),
    ("401", "Missing or invalid bearer token"),
    ("403", "Unfenced claims are not allowed"),
    ("404", "Not found"),
    ("408", "The request body timed out"),
    ("409", "Refused in the current state; see the problem type"),
    ("413", "The request body is too large"),
    ("415", "Content-Type must be application/json"),
    ("422", "Conflicts with an earlier request"),
    (
        "503",
        "The store is unavailable; see may_have_applied and resend the same request",
    ),
];

/// Get this API description
#[utoipa::path(get, path = "/openapi.json", responses(
    (status = 200, description = "The OpenAPI document", body = Object),
))]
pub(super) async fn description() -> Response {
    let text = super::API.description.as_str();
    ([(header::CONTENT_TYPE, "application/json")], text).into_response()
}

/// The document for the routes that require authentication, those of them that applications may use, and the public ones.
pub(super) fn document(guarded: OpenApi, application: &OpenApi, public: &OpenApi) -> String {
    let application = json!(application.paths);
    let mut api = json!(guarded.merge_from(public.clone()));
    api["info"] = json!({
        "title": "reward-ledger",
        "version": "1",
        "description": "A reward ledger that refuses stale fencing tokens. 64-bit integers are JSON strings; requests may \
            also use JSON integers below 2^53. Errors are RFC 9457 problem details. A path parameter may be given as -, \
            with its value in the query parameter of the same name.",
    });
    api["security"] = json!([{}, { "bearer": [] }]);
    api["components"]["securitySchemes"] = json!({ "bearer": { "type": "http", "scheme": "bearer" } });
    for (path, item) in entries(&mut api["paths"]) {
        for (method, operation) in entries(item) {
            if application[path][method].is_null() && !public.paths.paths.contains_key(path) {
                operation["responses"]["403"] = json!({ "description": "Requires the operator's token" });
            }
            if is_support_route(&method.to_uppercase(), path) {
                let own = operation["description"].as_str().unwrap_or_default();
                let description = format!("{own}\n\nThe support token can also use this route.");
                operation["description"] = description.trim_start().into();
            }
            match public.paths.paths.contains_key(path) {
                true => operation["security"] = json!([]),
                false => complete(operation),
            }
        }
    }
    let schemas = &mut api["components"]["schemas"];
    schemas["Problem"] = problem();
    let items = schemas["Bundle"]["properties"]["items"].take();
    schemas["Bundle"] = claim(&variant(&schemas["Claim"], "", [("items", items)]));
    schemas["Claim"]["properties"]["item"] = json!({ "oneOf": [{ "type": "null" }, schema("Item")] });
    schemas["Claim"] = claim(&variant(&schemas["Claim"], "", [("amount", schema("Positive"))]));
    for name in ["GrantRequest", "SpendRequest"] {
        schemas[name] = claim(&schemas[name]);
    }
    schemas["RaiseRequest"]["required"] = json!([]);
    schemas["RaiseRequest"] = json!({ "oneOf": fenced(&schemas["RaiseRequest"]) });
    schemas["PaymentRequest"] = payment(&schemas["PaymentRequest"], &schemas["Name"]);
    schemas["AuditRequest"]["properties"]["books"]["items"] = book();
    let in_requests = ["Claim", "Bundle", "ClaimFilter", "StatementCursor"];
    for (name, schema) in entries(schemas) {
        if name.ends_with("Request") || in_requests.contains(&name.as_str()) {
            accept_integers(schema);
        }
    }
    format!("{api:#}\n")
}

/// Lets each number in a request be a JSON integer as well as a string.
fn accept_integers(value: &mut Value) {
    let max = crate::json::EXACT_INTEGER_MAX.cast_signed();
    let rows_max = (crate::limits::QUERY_ROWS_MAX as u64).cast_signed();
    let numbers = [
        ("PlayerId", -max, max),
        ("Unsigned", 0, max),
        ("Positive", 1, max),
        ("SignedAmount", -max, max),
        ("Limit", 1, rows_max),
    ];
    match numbers
        .iter()
        .find(|(name, ..)| value.get("$ref") == schema(name).get("$ref"))
    {
        Some((_, min, max)) => {
            *value = json!({ "anyOf": [value.take(), { "type": "integer", "minimum": min, "maximum": max }] })
        }
        None => match value.as_array_mut() {
            Some(items) => items.iter_mut().for_each(accept_integers),
            None => entries(value).for_each(|(_, inner)| accept_integers(inner)),
        },
    }
}

fn entries(object: &mut Value) -> impl Iterator<Item = (&String, &mut Value)> {
    object.as_object_mut().into_iter().flatten()
}

fn schema(name: &str) -> Value {
    json!({ "$ref": format!("#/components/schemas/{name}") })
}

/// Adds the responses of the middleware and extractors, the body of each problem, and links.
fn complete(operation: &mut Value) {
    let implied: &[&str] = match (operation.get("requestBody"), operation.get("parameters")) {
        (Some(_), _) => &["400", "401", "408", "413", "415", "503"],
        (None, Some(_)) => &["400", "401", "503"],
        (None, None) => &["401", "503"],
    };
    // An `Option` body may be omitted, but may not be null.
    if let Some(body) = operation.pointer_mut("/requestBody/content/application~1json/schema")
        && let Some(object) = body.pointer_mut("/oneOf/0").map(Value::take)
    {
        *body = object;
    }
    let links = links(&operation["operationId"]);
    let responses = &mut operation["responses"];
    if let Some(links) = links {
        responses["200"]["links"] = links.clone();
        responses["201"]["links"] = links;
    }
    for (status, description) in PROBLEMS {
        if implied.contains(&status) || responses.get(status).is_some() {
            let own = responses[status]["description"].as_str();
            responses[status] = json!({
                "description": own.filter(|own| !own.is_empty()).unwrap_or(description),
                "content": { "application/problem+json": { "schema": schema("Problem") } },
            });
        }
    }
}

/// The operations whose parameters come from the response of `operation`.
fn links(operation: &Value) -> Option<Value> {
    let link = |target: &str, parameters: &Value| json!({ "operationId": target, "parameters": parameters });
    let field = |name: &str| format!("$response.body#/{name}");
    let claim = json!({ "player_id": field("player_id"), "reward_event_id": field("reward_event_id") });
    let delivery = json!({ "delivery_id": field("claim_id") });
    let attempt = json!({ "order_id": field("order_id"), "attempt_id": field("attempt_id") });
    match operation.as_str()? {
        "claim" => Some(json!({
            "record": link("getClaim", &claim),
            "reversal": link("reverseClaim", &claim),
            "retry": link("retryDelivery", &delivery),
            "discard": link("discardDelivery", &delivery),
        })),
        "startPayment" => Some(json!({
            "attempts": link("listPayments", &json!({ "order_id": field("order_id") })),
            "report": link("reportPayment", &attempt),
            "judgement": link("judgePayment", &attempt),
            "close": link("closePayment", &attempt),
        })),
        _ => None,
    }
}

/// `object` with more required properties.
fn variant<const N: usize>(object: &Value, description: &str, more: [(&str, Value); N]) -> Value {
    let mut variant = object.clone();
    variant["description"] = description.into();
    for (name, schema) in more {
        variant["properties"][name] = schema;
        if let Some(required) = variant["required"].as_array_mut() {
            required.push(name.into());
        }
    }
    variant
}

/// `object` with each of the two forms of a fence.
fn fenced(object: &Value) -> [Value; 2] {
    let fence = |field, name| [(field, schema(name)), ("fence_token", schema("Positive"))];
    let not_text = "Fenced by a lease whose name is not UTF-8";
    [
        variant(object, "Fenced by a lease", fence("resource", "Resource")),
        variant(object, not_text, fence("resource_hex", "ResourceHex")),
    ]
}

fn claim(object: &Value) -> Value {
    let mut object = object.clone();
    object["properties"]["unfenced"] =
        json!({ "enum": [false, null], "description": "Must be false or omitted in a fenced claim" });
    let [text, hex] = fenced(&object);
    let flag =
        json!({ "const": true, "description": "Marks the claim as unfenced; the service must allow this" });
    json!({ "oneOf": [text, hex, variant(&object, "Unfenced", [("unfenced", flag)])] })
}

/// A payment without a kind, or with a kind and an order id that leaves room for it.
fn payment(object: &Value, order_id: &Value) -> Value {
    let (mut plain, mut kind) = (object.clone(), object["properties"]["kind"].clone());
    plain["properties"]["kind"] = json!({ "type": "null" });
    kind["type"] = "string".into();
    let mut of_kind = variant(object, "", [("kind", kind)]);
    of_kind["properties"]["order_id"] = json!({
        "type": "string",
        "pattern": order_id["pattern"],
        "minLength": 1,
        "maxLength": crate::limits::ORDER_IN_KIND_BYTES_MAX,
    });
    let forms = [fenced(&plain), fenced(&of_kind)].concat();
    json!({ "oneOf": forms })
}

/// The members that most problems have. Each problem type may add its own.
fn problem() -> Value {
    json!({
        "type": "object",
        "required": ["type", "title", "status", "detail"],
        "properties": {
            "type": { "type": "string" },
            "title": { "type": "string" },
            "status": { "type": "integer" },
            "detail": { "type": "string" },
            "field": { "type": "string", "description": "The invalid field" },
            "may_have_applied": { "type": "boolean" },
            "retryable": { "type": "boolean" },
            "earlier_reward_event_id": { "type": "string", "description": "The spelling under which the event was granted" },
        },
    })
}

/// One record of an audit's input, as `json::Books` reads it.
fn book() -> Value {
    let string = json!({ "type": "string" });
    let amount = json!({ "anyOf": [schema("Positive"), { "type": "integer", "minimum": 1 }] });
    let external = |key: &str| json!({ "type": "object", "required": [key], "properties": { key: string } });
    let expected = |key: &str, schema: &Value| {
        json!({
            "type": "object",
            "required": [key, "amount"],
            "additionalProperties": false,
            "properties": { key: schema, "amount": amount },
        })
    };
    let mut event = expected("reward_event_id", &schema("EventId"));
    let optional = |name| json!({ "anyOf": [schema(name), { "type": "null" }] });
    event["properties"]["player_id"] = optional("PlayerId");
    event["properties"]["item"] = optional("Item");
    event["dependentRequired"] = json!({ "item": ["player_id"] });
    let bundle = json!({
        "type": "object",
        "required": ["player_id", "reward_event_id", "items"],
        "additionalProperties": false,
        "properties": {
            "player_id": schema("PlayerId"),
            "reward_event_id": schema("EventId"),
            "items": { "type": "object", "additionalProperties": amount },
        },
    });
    json!({ "anyOf": [
        external("idempotency_key"),
        external("payment_attempt_id"),
        schema("Receipt"),
        expected("kind", &string),
        event,
        bundle,
    ] })
}
