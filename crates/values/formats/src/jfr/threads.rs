//! Derives the name of a thread pool from a thread name, so that all threads of a pool become one
//! series.

/// Maximum length of a thread name. Longer names are truncated.
const NAME_BYTES_MAX: usize = 128;
/// Temporary placeholder for a number in a thread name. It is removed at the end of the name, and
/// becomes `N` elsewhere.
const NUMBER: &str = "\0";
/// Prefixes of Tomcat's thread names, such as `http-nio-8080-exec-1`. The port number is kept,
/// because it distinguishes the pools.
const CONNECTORS: [&str; 3] = ["http-", "https-", "ajp-"];
const UUID_BYTES: usize = 36;

/// Drops the number at the end of a thread's name, and replaces other numbers and ids with `N`.
pub(crate) fn pool_name(thread: &str) -> String {
    let thread = &thread[..thread.floor_char_boundary(NAME_BYTES_MAX)];
    let has_port = CONNECTORS.iter().any(|start| thread.starts_with(start));
    let masked = if has_port { thread.to_owned() } else { mask_numbers(thread) };
    let pool = masked.trim_end_matches(|it: char| it.is_ascii_digit() || NUMBER.contains(it));
    let pool = pool.trim_end_matches(['-', '_', '#', ' ', '.', ':']);
    (if pool.is_empty() { &masked } else { pool }).replace(NUMBER, "N")
}

fn mask_numbers(mut rest: &str) -> String {
    let mut masked = String::new();
    while let Some(start) = rest.find(|it: char| it.is_ascii_alphanumeric()) {
        masked.push_str(&rest[..start]);
        rest = &rest[start..];
        if rest.get(..UUID_BYTES).is_some_and(is_uuid) {
            masked.push_str(NUMBER);
            rest = &rest[UUID_BYTES..];
            continue;
        }
        let (word, after) = rest.split_at(rest.find(|it: char| !it.is_ascii_alphanumeric()).unwrap_or(rest.len()));
        let letters = word.trim_end_matches(|it: char| it.is_ascii_digit());
        match word.len() - letters.len() {
            _ if letters.is_empty() || is_hash(word) => masked.push_str(NUMBER),
            // Keep up to two trailing digits, which are usually part of the word, as in `log4j2` or
            // `C1`.
            0..=2 => masked.push_str(word),
            _ => masked.extend([letters, NUMBER]),
        }
        rest = after;
    }
    masked + rest
}

fn is_uuid(text: &str) -> bool {
    text.bytes()
        .enumerate()
        .all(|(at, byte)| if [8, 13, 18, 23].contains(&at) { byte == b'-' } else { byte.is_ascii_hexdigit() })
}

fn is_hash(word: &str) -> bool {
    let digits = word.strip_prefix("0x").unwrap_or(word);
    digits.len() >= 6 && digits.bytes().all(|byte| byte.is_ascii_hexdigit())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_threads_of_a_pool_have_one_name() {
        for (thread, pool) in [
            ("http-nio-8080-exec-27", "http-nio-8080-exec"),
            (
                "Executor task launch worker for task 3.0 in stage 12.0 (TID 303)",
                "Executor task launch worker for task N.N in stage N.N (TID N)",
            ),
            ("elasticsearch[data-0][search][T#12]", "elasticsearch[data-N][search][T#N]"),
            ("pool-31-thread-4", "pool-N-thread"),
            ("RMI TCP Connection(12)-10.0.0.7", "RMI TCP Connection(N)-N.N.N"),
            ("qtp1720339-45", "qtpN"),
            ("shop-0b1c8c0e-9a7d-4d53-8f0e-abcdefabcdef-StreamThread-2", "shop-N-StreamThread"),
            ("Scheduler@1a23456", "Scheduler@"),
            ("C1 CompilerThread0", "C1 CompilerThread"),
            ("Log4j2-TF-1-Größe", "Log4j2-TF-N-Größe"),
            ("17", "N"),
            ("main", "main"),
        ] {
            assert_eq!(pool_name(thread), pool);
        }
    }
}
