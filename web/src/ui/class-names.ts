// Builds the value of a `className` from conditions.

/** Returns `base`, followed by the names whose condition is true. */
export function classNames(base: string, conditions: Record<string, boolean>): string {
  return [base, ...Object.keys(conditions).filter((name) => conditions[name])].join(' ');
}
