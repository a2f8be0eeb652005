//! Recognises the JVM's libraries that the list of known libraries lacks.
//!
//! Java's profiles have no file paths, so such a library looks like own code. But a stack gives it away: the service calls a known library,
//! such as a pool of connections, and that calls code of an organisation that was not on the stack before. The rule needs only the stack
//! itself, so its result does not depend on which profiles are stored together.

use flamelake_frame_names::code_origin::CodeOrigin;
use foldhash::HashMap;

use super::{package_of, script_in, starts_with_capital};
use crate::frame_kind::{FrameKind, is_dispatching};

/// Returns the reversed domain with which the package of a JVM method begins, such as `org/hibernate`. For other languages, the result can
/// be the start of a path.
pub fn organisation_of(function: &str) -> Option<&str> {
    organisation_in(package_of(function))
}

fn organisation_in(package: &str) -> Option<&str> {
    let top_level = package.bytes().take_while(u8::is_ascii_lowercase).count();
    let rest = package[top_level..].strip_prefix(['/', '.']).filter(|_| matches!(top_level, 2 | 3))?;
    Some(&package[..top_level + 1 + rest.find(['/', '.']).unwrap_or(rest.len())])
}

/// Returns the organisation if a class follows the package of the function. That tells `org/acme/Cart.add` from Go's `app/cart.Item.Add`.
fn organisation_of_jvm_method(function: &str) -> Option<&str> {
    // A method begins with its package, so most other names are ruled out without the slow search for that.
    organisation_in(function)?;
    let package = package_of(function);
    let separator = if package.contains('/') { '/' } else { '.' };
    let class = function.strip_prefix(package)?.strip_prefix(separator)?;
    organisation_in(package).filter(|_| starts_with_capital(class) && script_in(function).is_none())
}

/// What a function means for the functions that it calls.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CallRole {
    /// A known library that the service uses.
    Library,
    /// A known library that runs the service's code. What it calls is own code, even if other unknown code, such as a tracer, has called it.
    Host,
    /// A JVM method that looks like own code, with the number of its organisation.
    Presumed(u32),
    /// A JVM method that is certainly own code, with the number of its organisation.
    Confirmed(u32),
    /// The runtime, a frame that only passes a call on, or own code in another language.
    #[default]
    Other,
}

impl CallRole {
    /// Returns the role of the same function if it must not be taken for a library.
    #[must_use]
    pub fn confirm(self) -> Self {
        match self {
            Self::Presumed(organisation) => Self::Confirmed(organisation),
            other => other,
        }
    }
}

/// A [`CallRole`] before the organisations of a call tree are numbered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NameRole {
    /// See [`CallRole::Library`].
    Library,
    /// See [`CallRole::Host`].
    Host,
    /// A JVM method that looks like own code. Its name begins with its organisation, which has this many bytes.
    Presumed(u32),
    /// See [`CallRole::Other`].
    Other,
}

impl NameRole {
    pub(super) fn of(function: &str, origin: CodeOrigin) -> Self {
        match origin {
            CodeOrigin::Library if FrameKind::Host.includes(function) => Self::Host,
            CodeOrigin::Library if !is_dispatching(function) => Self::Library,
            CodeOrigin::Own => match organisation_of_jvm_method(function) {
                Some(organisation) => Self::Presumed(organisation.len() as u32),
                None => Self::Other,
            },
            _ => Self::Other,
        }
    }
}

/// What the frames of a stack have shown, from the root down to one frame. The default is that of the root.
#[derive(Clone, Copy, Debug, Default)]
pub struct StackContext {
    /// The newest entry of [`UnlistedLibraries::owners`] for this stack.
    owner: Option<u32>,
    /// The organisation of the nearest unlisted library on the stack.
    library: Option<u32>,
    is_in_library: bool,
    is_unlisted: bool,
}

impl StackContext {
    /// Whether the frame looks like own code, but belongs to a library.
    pub fn is_unlisted_library(self) -> bool {
        self.is_unlisted
    }
}

/// An organisation whose own code is on a stack.
#[derive(Clone, Copy, Debug)]
struct Owner {
    organisation: u32,
    /// The entry for the previous organisation on the same stack.
    outer: Option<u32>,
}

/// Applies the rule to the nodes of one call tree, callers first.
#[derive(Clone, Debug, Default)]
pub struct UnlistedLibraries {
    organisations: HashMap<String, u32>,
    owners: Vec<Owner>,
}

impl UnlistedLibraries {
    /// Returns the role of a function whose name, file and binary suggest `origin`.
    pub fn classify(&mut self, function: &str, origin: CodeOrigin) -> CallRole {
        self.number_role(function, NameRole::of(function, origin))
    }

    /// Like [`Self::classify`], for a function whose role is known.
    pub fn number_role(&mut self, function: &str, role: NameRole) -> CallRole {
        match role {
            NameRole::Library => CallRole::Library,
            NameRole::Host => CallRole::Host,
            NameRole::Presumed(bytes) => CallRole::Presumed(self.number(&function[..bytes as usize])),
            NameRole::Other => CallRole::Other,
        }
    }

    fn number(&mut self, organisation: &str) -> u32 {
        if let Some(number) = self.organisations.get(organisation) {
            return *number;
        }
        let next = self.organisations.len() as u32;
        *self.organisations.entry(organisation.replace('.', "/")).or_insert(next)
    }

    /// Whether any function so far was a JVM method that looks like own code. Until then, every stack has the default context.
    pub fn has_organisations(&self) -> bool {
        !self.organisations.is_empty()
    }

    /// Whether the functions so far belong to several organisations. Otherwise none of them can be an unlisted library.
    pub fn has_several_organisations(&self) -> bool {
        self.organisations.len() > 1
    }

    /// Returns the context of a frame with `role`, whose caller has the context `caller`.
    pub fn enter(&mut self, caller: StackContext, role: CallRole) -> StackContext {
        let passed_on = StackContext { is_in_library: false, is_unlisted: false, ..caller };
        match role {
            CallRole::Host => StackContext::default(),
            CallRole::Library => StackContext { is_in_library: true, ..passed_on },
            CallRole::Other => passed_on,
            CallRole::Presumed(organisation) | CallRole::Confirmed(organisation)
                if self.is_on_stack(caller, organisation) =>
            {
                StackContext { library: None, ..passed_on }
            }
            CallRole::Presumed(organisation)
                if caller.owner.is_some() && (caller.is_in_library || caller.library == Some(organisation)) =>
            {
                StackContext { library: Some(organisation), is_in_library: true, is_unlisted: true, ..caller }
            }
            CallRole::Presumed(organisation) | CallRole::Confirmed(organisation) => {
                self.owners.push(Owner { organisation, outer: caller.owner });
                StackContext { owner: Some(self.owners.len() as u32 - 1), ..StackContext::default() }
            }
        }
    }

    fn is_on_stack(&self, context: StackContext, organisation: u32) -> bool {
        let find = |entry: Option<u32>| entry.map(|entry| self.owners[entry as usize]);
        std::iter::successors(find(context.owner), |owner| find(owner.outer)).any(|it| it.organisation == organisation)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::package::origin_of;

    /// Checks that exactly the frames with a `!` are taken for unlisted libraries.
    fn check(stack: &str) {
        let mut libraries = UnlistedLibraries::default();
        let mut context = StackContext::default();
        for frame in stack.split(' ') {
            let name = frame.trim_start_matches('!');
            let role = libraries.classify(name, origin_of(name));
            context = libraries.enter(context, role);
            assert_eq!(context.is_unlisted_library(), frame != name, "{name} in {stack}");
        }
    }

    #[test]
    fn what_a_known_library_calls_for_the_service_is_a_library() {
        check(
            "com/acme/A.f com/zaxxer/Pool.get !org/tinydb/Table.scan java/util/Map.get !org/tinydb/Row.hash !net/zip/Z.pack",
        );
        check(
            "com.acme.A.f org.hibernate.Loader.run !org.tinydb.Table.scan com.fasterxml.Bean.get com.acme.Order.getId",
        );
    }

    #[test]
    fn callbacks_handlers_and_other_languages_stay_own_code() {
        check("org/springframework/boot/App.run com/acme/A.f org/tinydb/Table.scan");
        check("io/tracer/Filter.run org/apache/catalina/Chain.next org/springframework/web/Once.run com/acme/A.f");
        check("io/tracer/Task.run org/springframework/Job.run java/lang/reflect/Method.invoke com/acme/A.f");
        check("io/tracer/Task.run com/acme/A.f io/retry/Retry.run org/springframework/Tx.run com/acme/B.g");
        check("app/server.Run github.com/gin-gonic/gin.(*Context).Next app/cart.Item.Add");
    }
}
