//! The steps of [`crate::tests::payment_orders`] in SQL.

use crate::tests::payment_orders::{Attempt, Order, Step};

/// The call of a kit's routine. `#` stands for a result parameter.
pub(super) fn call(order: &str, step: Step, note: &str) -> String {
    match step {
        Step::Start(attempt, token) => {
            format!("order_payment_start('{order}', {token}, '{order}', '{order}-{attempt}', 900##)")
        }
        Step::Report(attempt, token, result) => {
            format!("order_payment_report('{order}', {token}, '{order}-{attempt}', '{result}')")
        }
        Step::Judge(attempt, result) => {
            format!("order_payment_settle('{order}-{attempt}', '{result}', '{note}')")
        }
    }
}

/// Selects one line of text for each attempt, for [`order`].
pub(super) fn query(order: &str) -> String {
    format!(
        "SELECT concat_ws(' ', token, right(attempt_id, 1), status, CASE WHEN contradicted THEN 1 ELSE 0 END, \
           stale_approval) FROM order_payment JOIN fence ON resource = '{order}' WHERE order_id = '{order}'"
    )
}

pub(super) fn order(lines: &[String]) -> Order {
    let mut order = Order::default();
    for line in lines {
        let words: Vec<_> = line.split(' ').collect();
        order.fence = words[0].parse().expect(line);
        order.attempts[words[1].parse::<usize>().unwrap()] = Some(Attempt {
            status: words[2].to_owned(),
            is_contradicted: words[3] == "1",
            rest: words[4].to_owned(),
        });
    }
    order
}
