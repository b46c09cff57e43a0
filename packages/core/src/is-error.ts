// These functions work across realms. `node:vm` and test runners have their own `Error` class, which `instanceof` does not match.

/** Also accepts a `DOMException`, such as an aborted signal's reason, which `Error.isError` rejects on Bun. */
export function isError(value: unknown): value is Error {
  if (Error.isError(value) || value instanceof Error) return true
  return typeof value === 'object' && value !== null && tagOf(value) === 'DOMException'
}

/** The inner errors of an `AggregateError`. An assigned (enumerable) `errors` property is treated as an ordinary field. */
export function errorsOf(error: Error): readonly unknown[] | undefined {
  const errors = Object.getOwnPropertyDescriptor(error, 'errors')
  return errors !== undefined && !errors.enumerable && Array.isArray(errors.value) ? errors.value : undefined
}

/** The two errors of a `SuppressedError`, which `await using` throws: the one that came first, and that of the disposal. Empty for anything else. */
export function suppressedBy(thrown: unknown): readonly unknown[] {
  const { name, suppressed, error } = (thrown ?? {}) as Record<string, unknown>
  return name === 'SuppressedError' && 'suppressed' in (thrown as object) ? [suppressed, error] : []
}

/** An error's own primitive properties, such as `code`, `path` and `status`. Excludes its name, message and stack. */
export function fieldsOf(error: Error): Record<string, string | number | boolean> {
  const fields: Record<string, string | number | boolean> = {}
  for (const [name, value] of Object.entries(error)) {
    const isPlain = typeof value === 'string' || typeof value === 'number' || typeof value === 'boolean'
    if (isPlain && name !== 'name' && name !== 'message' && name !== 'stack') fields[name] = value
  }
  return fields
}

export function tagOf(value: object): unknown {
  return (value as { [Symbol.toStringTag]?: unknown })[Symbol.toStringTag]
}
