//! What a profile means to a person: amounts, comparisons, times, top functions, callers and callees.
