//! The ACL rules of one user, applied from left to right as in Redis.

use lease_core::SharedBytes;
use lease_core::machine::Reach;

use super::user::{Group, Secret, Sum, User};

/// Patterns of each kind per user. They are written to the log with each of the user's scripts.
const PATTERNS_MAX: usize = 32;
const PATTERN_BYTES_MAX: usize = 256;

/// The default is a new Redis user: disabled, with no password and no permissions.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent flags, as in Redis")]
struct Rules {
    enabled: bool,
    nopass: bool,
    sums: Vec<Sum>,
    groups: Vec<Group>,
    /// Set by `-@read`, until a later rule grants reading again.
    read_revoked: bool,
    reach: Reach,
}

/// Builds a user. Errors quote only permission rules, because any other word may be a misplaced password.
pub(super) fn user(name: &str, words: &[&str]) -> Result<User, String> {
    let mut rules = Rules::default();
    for (word, number) in words.iter().zip(1_usize..) {
        rules
            .apply(word)
            .map_err(|problem| format!("rule {number}: {problem}"))?;
    }
    let Reach { names, channels, .. } = &rules.reach;
    if names.len().max(channels.len()) > PATTERNS_MAX {
        return Err(format!(
            "a user can have at most {PATTERNS_MAX} key patterns and {PATTERNS_MAX} channel patterns"
        ));
    }
    let everything = |patterns: &[SharedBytes]| patterns.iter().any(|pattern| pattern.as_slice() == b"*");
    let user = User {
        name: name.to_owned(),
        secret: match (rules.enabled, rules.nopass) {
            (false, _) => Secret::Sums(Vec::new()),
            (true, true) => Secret::None,
            (true, false) => Secret::Sums(rules.sums),
        },
        groups: Group::ALL
            .into_iter()
            .filter(|group| rules.groups.contains(group))
            .collect(),
        reach: (!everything(names) || !everything(channels)).then_some(rules.reach),
    };
    if rules.read_revoked && user.may(Group::Read) {
        return Err(
            "-@read cannot be enforced, because @hold and @force include reading; remove those as well"
                .into(),
        );
    }
    Ok(user)
}

impl Rules {
    fn apply(&mut self, word: &str) -> Result<(), String> {
        match word.to_ascii_lowercase().as_str() {
            "on" => self.enabled = true,
            "off" => self.enabled = false,
            "nopass" => (self.nopass, self.sums) = (true, Vec::new()),
            "resetpass" => (self.nopass, self.sums) = (false, Vec::new()),
            "allkeys" => self.apply("~*")?,
            "allchannels" => self.apply("&*")?,
            "allcommands" => self.apply("+@all")?,
            "nocommands" => self.apply("-@all")?,
            "resetkeys" => self.reach.names.clear(),
            "resetchannels" => self.reach.channels.clear(),
            "reset" => *self = Self::default(),
            // These concern RESTORE and selectors, neither of which exists here.
            "sanitize-payload" | "skip-sanitize-payload" | "clearselectors" => {}
            _ => self.apply_prefixed(word)?,
        }
        Ok(())
    }

    fn apply_prefixed(&mut self, word: &str) -> Result<(), String> {
        let (prefix, rest) = word.split_at_checked(1).unwrap_or_default();
        match prefix {
            "#" => {
                self.sums.push(digest(rest)?);
                self.nopass = false;
            }
            "!" => {
                let removed = digest(rest)?;
                if !self.sums.contains(&removed) {
                    return Err("the digest to remove was not added by an earlier rule".into());
                }
                self.sums.retain(|sum| *sum != removed);
            }
            "~" => self.reach.names.push(pattern(rest)?),
            "&" => self.reach.channels.push(pattern(rest)?),
            "%" => match rest.split_once('~') {
                Some((mode, keys)) if matches!(mode.to_ascii_uppercase().as_str(), "RW" | "WR") => {
                    self.reach.names.push(pattern(keys)?);
                }
                _ => return Err("%R~ and %W~ are not supported; use ~PATTERN with +@read or +@hold".into()),
            },
            "+" => {
                let added = category(word, rest)?;
                self.read_revoked &= added == [Group::Admin];
                self.groups.extend(added);
            }
            "-" => {
                let removed = category(word, rest)?;
                self.read_revoked |= removed == [Group::Read];
                self.groups.retain(|group| !removed.contains(group));
            }
            ">" | "<" => {
                return Err("plaintext passwords are not supported; use #DIGEST, from `printf %s PASSWORD | sha256sum`".into());
            }
            "(" => return Err("selectors are not supported; define a separate user".into()),
            _ => {
                return Err(
                    "unknown rule; expected on, off, nopass, #DIGEST, ~KEYS, &CHANNELS or +@CATEGORY".into(),
                );
            }
        }
        Ok(())
    }
}

fn category(word: &str, name: &str) -> Result<Vec<Group>, String> {
    let name = name.strip_prefix('@').unwrap_or_default().to_ascii_lowercase();
    let groups: Vec<_> = Group::ALL
        .into_iter()
        .filter(|group| name == "all" || name == group.to_string())
        .collect();
    if groups.is_empty() {
        return Err(format!(
            "{word:?} is not supported; use the categories @all, @read, @hold (writes and scripts), @force and @admin"
        ));
    }
    Ok(groups)
}

fn pattern(text: &str) -> Result<SharedBytes, String> {
    if (1..=PATTERN_BYTES_MAX).contains(&text.len()) {
        Ok(SharedBytes::from(text))
    } else {
        Err(format!("a pattern must be 1 to {PATTERN_BYTES_MAX} bytes long"))
    }
}

fn digest(text: &str) -> Result<Sum, &'static str> {
    let sum = hex::FromHex::from_hex(text).ok();
    sum.ok_or("a SHA-256 digest must be 64 hexadecimal digits (comments need a line of their own)")
}
