//! Name resolution and the allocation of slots.

use crate::lua::program::{CallMode, Callee, Library, TableIterator, Variable};

/// Lua's limit on the active local variables of one function.
const SLOTS_MAX: u8 = 200;

/// What a name refers to.
#[derive(Debug, Clone, Copy)]
pub(super) enum Binding {
    Variable(Variable),
    Function(Callable),
}

/// A function. It is not a value, so it can only be called or, if it is built in, given a local alias.
#[derive(Debug, Clone, Copy)]
pub(super) enum Callable {
    Callee(Callee),
    Iterator(TableIterator),
}

impl Callable {
    /// Looks up a built-in function by its qualified name.
    pub(super) fn builtin(name: &str) -> Option<Self> {
        Some(match name {
            "redis.call" => Self::Callee(Callee::Command(CallMode::Unprotected, None)),
            "redis.pcall" => Self::Callee(Callee::Command(CallMode::Protected, None)),
            "ipairs" => Self::Iterator(TableIterator::Ipairs),
            "pairs" => Self::Iterator(TableIterator::Pairs),
            name => Self::Callee(Callee::Library(Library::named(name)?)),
        })
    }

    /// Returns how error messages refer to the function.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Callee(Callee::Function { .. }) => "a function",
            Self::Callee(Callee::Library(library)) => library.short_name(),
            Self::Callee(Callee::Command(CallMode::Unprotected, _)) => "redis.call",
            Self::Callee(Callee::Command(CallMode::Protected, _)) => "redis.pcall",
            Self::Iterator(iterator) => iterator.name(),
        }
    }
}

/// The names that are in scope.
#[derive(Debug, Default)]
pub(super) struct Scopes {
    /// In order of declaration, each with the level of the function that declares it.
    names: Vec<(String, u8, Binding)>,
    pub(super) function: FunctionState,
}

/// The state of the function that is being parsed.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct FunctionState {
    /// The number of enclosing functions.
    level: u8,
    next_slot: u8,
    /// The most slots that were in use at once.
    pub(super) slots: u8,
    /// The number of enclosing loops.
    pub(super) loops: usize,
}

/// The state at the start of a scope.
#[derive(Debug, Clone, Copy)]
pub(super) struct Mark {
    names: usize,
    function: FunctionState,
}

impl Scopes {
    pub(super) const fn mark(&self) -> Mark {
        let (names, function) = (self.names.len(), self.function);
        Mark { names, function }
    }

    pub(super) fn leave_block(&mut self, mark: Mark) {
        self.names.truncate(mark.names);
        self.function.next_slot = mark.function.next_slot;
    }

    pub(super) fn enter_function(&mut self) -> Mark {
        let mark = self.mark();
        self.function = FunctionState {
            level: mark.function.level.saturating_add(1),
            ..FunctionState::default()
        };
        mark
    }

    pub(super) fn leave_function(&mut self, mark: Mark) {
        self.names.truncate(mark.names);
        self.function = mark.function;
    }

    /// Declares a variable and returns its slot, or `None` if the function has too many.
    pub(super) fn declare_variable(&mut self, name: String) -> Option<u8> {
        let slot = Some(self.function.next_slot).filter(|slot| *slot < SLOTS_MAX)?;
        self.function.next_slot = slot.saturating_add(1);
        self.function.slots = self.function.slots.max(self.function.next_slot);
        self.declare(name, Binding::Variable(Variable { up: 0, slot }));
        Some(slot)
    }

    pub(super) fn declare(&mut self, name: String, binding: Binding) {
        self.names.push((name, self.function.level, binding));
    }

    /// Returns the innermost declaration of a name, relative to the current function.
    pub(super) fn resolve(&self, name: &str) -> Option<Binding> {
        let &(_, level, mut binding) = self.names.iter().rfind(|(known, ..)| known == name)?;
        if let Binding::Variable(Variable { up, .. })
        | Binding::Function(Callable::Callee(Callee::Function { up, .. })) = &mut binding
        {
            *up = self.function.level.saturating_sub(level);
        }
        Some(binding)
    }
}
