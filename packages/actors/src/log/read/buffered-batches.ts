// A fast path for async generators: returns values that are already buffered without resuming the generator.

/**
 * A generator needs several microtasks for each value; this wrapper needs one. It tries `takeNext` first, and resumes the generator only if
 * that returns nothing.
 *
 * While a call to the generator is pending, later calls go to the generator too, so values arrive in call order, and none after `return` or
 * `throw`. `takeNext` must not throw, and must return nothing before the generator's first value or after its end.
 */
export function withBufferedValues<Value>(
  values: AsyncGenerator<Value, void, undefined>,
  takeNext: () => Value | undefined,
): AsyncGenerator<Value, void, undefined> {
  type Step = IteratorResult<Value, void>
  const { next, return: end, throw: fail } = values
  /** The number of pending calls to the generator. */
  let calls = 0
  const settled = (step: Step): Step => {
    calls--
    return step
  }
  const refused = (error: unknown): never => {
    calls--
    throw error
  }
  return Object.assign(values, {
    next(): Promise<Step> {
      const value = calls === 0 ? takeNext() : undefined
      if (value !== undefined) return Promise.resolve({ done: false, value })
      calls++
      return next.call(values).then(settled, refused)
    },
    return(value: void | PromiseLike<void>): Promise<Step> {
      calls++
      return end.call(values, value).then(settled, refused)
    },
    throw(error: unknown): Promise<Step> {
      calls++
      return fail.call(values, error).then(settled, refused)
    },
  })
}
