// Orders the rows of a diff of a Java service. A method that waits or allocates passes its whole change on to a chain of
// native frames, which would fill the top of the table although the user can change none of them.

/** Profilers name a native frame after its library, as in `libjvm.so.Parker::park`, or give only its C++ name. */
const NATIVE = /\.so(\.|$)|::/;
/** A class and a method, after a package that is written with slashes or dots. */
const JDK_METHOD = /^java[./]\w+[./][\w./$]*[A-Z][\w$]*\./;
/** A method comes first only with at least this part of the largest change, so that noise does not hide the JVM's own work. */
const NOTABLE = 0.1;

/** Moves the methods with a notable change before the native frames. `rows` begin with the largest change. */
export function putJavaFirst<Row extends { label: string }>(rows: Row[], sizeOf: (row: Row) => number): Row[] {
  const isJava = rows.some(({ label }) => JDK_METHOD.test(label));
  if (!isJava) return rows;
  const least = NOTABLE * sizeOf(rows[0]);
  const comesFirst = (row: Row) => !NATIVE.test(row.label) && sizeOf(row) >= least;
  return [...rows.filter(comesFirst), ...rows.filter((row) => !comesFirst(row))];
}
