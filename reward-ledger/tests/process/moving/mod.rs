//! The command `move`.

mod balances;
mod sealing;
