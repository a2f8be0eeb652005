//! Recognises the functions that a compiler has numbered, such as closures, lambdas and the state machines of async methods. Code that is
//! added before such a function changes its number.

/// The texts that a compiler's number follows.
#[rustfmt::skip]
const MARKS: [&str; 16] = [
    // Go: `main.price.func2.1`, `main.serve.gowrap1` and `main.price-range1`.
    ".func", ".gowrap", ".deferwrap", "-range",
    // The JVM: `Cart.lambda$price$3`, `Cart$1.run`, Kotlin's `price$lambda-0` and Groovy's `Cart$_price_closure1`.
    "$", "$lambda-", "_closure",
    // C#: `Cart.<PriceAsync>d__4`, `<>c__DisplayClass4_0.<Price>b__1` and `<Price>g__Round|4_0`.
    ">d__", ">b__", "DisplayClass", "|",
    // Rust's `{closure#0}`, and `{lambda()#2}` and `$_3` of C++.
    "#", "$_",
    // Erlang and Elixir: `-price/1-fun-0-`.
    "-fun-",
    // PHP's Excimer names a closure after its line: `{closure:/app/Cart.php(12)}`.
    ".php(", ".phtml(",
];
/// What stands for each number in the name of a family.
const PLACEHOLDER: char = '*';
/// The bits that each number gets in [`NumberedName::order`].
const NUMBER_BITS: u32 = 16;

/// The parts of a name that has numbers of a compiler.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct NumberedName {
    /// The name without these numbers, such as `main.price.func*`. Functions with the same one form a *family*.
    pub(super) family: String,
    /// The numbers, packed so that they sort the functions of a family.
    pub(super) order: u64,
}

impl NumberedName {
    /// Returns `None` for any other name.
    pub(super) fn parse(name: &str) -> Option<Self> {
        let mut parsed = Self { family: String::new(), order: 0 };
        let mut copied_end = 0;
        let mut end = 0;
        while let Some(offset) = name[end..].bytes().position(|byte| byte.is_ascii_digit()) {
            let start = end + offset;
            end = start + name[start..].bytes().take_while(u8::is_ascii_digit).count();
            let continues = copied_end > 0 && matches!(&name[copied_end..start], "." | "_");
            let ends_word = !name[end..].starts_with(char::is_alphabetic);
            if ends_word
                && (continues || ends_with_mark(&name[..start]))
                && let Ok(number) = name[start..end].parse::<u16>()
            {
                parsed.family.push_str(&name[copied_end..start]);
                parsed.family.push(PLACEHOLDER);
                parsed.order = parsed.order.rotate_left(NUMBER_BITS) ^ u64::from(number);
                copied_end = end;
            }
        }
        (copied_end > 0).then(|| Self { family: parsed.family + &name[copied_end..], ..parsed })
    }
}

fn ends_with_mark(text: &str) -> bool {
    // In Go, a closure follows the function that contains it. `main.func1` is an ordinary function.
    let is_in_function = |outer: &str| outer.rsplit('/').next().is_some_and(|end| end.contains('.'));
    MARKS.iter().any(|mark| text.strip_suffix(mark).is_some_and(|outer| *mark != ".func" || is_in_function(outer)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_numbers_of_compilers_leave_a_name() {
        for (name, family) in [
            ("acme.com/v2/shop.(*Cart).sha256.func2.1", "acme.com/v2/shop.(*Cart).sha256.func*.*"),
            ("main.serve.gowrap1", "main.serve.gowrap*"),
            ("com/acme/Cart$1.lambda$price$13", "com/acme/Cart$*.lambda$price$*"),
            ("com/acme/Cart.$anonfun$price$1$adapted", "com/acme/Cart.$anonfun$price$*$adapted"),
            ("Shop!Cart.<PriceAsync>d__4.MoveNext", "Shop!Cart.<PriceAsync>d__*.MoveNext"),
            ("Cart+<>c__DisplayClass4_0.<Price>b__1(int32)", "Cart+<>c__DisplayClass*_*.<Price>b__*(int32)"),
            ("Cart.<Price>g__Round|4_0", "Cart.<Price>g__Round|*_*"),
            ("shop::price::{closure#0}", "shop::price::{closure#*}"),
            ("{closure:/app/Cart.php(12)}", "{closure:/app/Cart.php(*)}"),
        ] {
            assert_eq!(NumberedName::parse(name).map(|it| it.family).as_deref(), Some(family));
        }
        for name in ["main.func1", "acme.com/shop.func1", "main.price.func2d", "crypto/sha256.Sum256", "größe1", "7"]
        {
            assert_eq!(NumberedName::parse(name), None, "{name}");
        }
    }
}
