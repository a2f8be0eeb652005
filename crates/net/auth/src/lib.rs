//! Who a caller is and what the caller may do: tokens, rights, sessions and sign-on.
