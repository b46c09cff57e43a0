// These replace spreading into a call, which throws a RangeError at about 120,000 items.

export function pushAll<Item>(list: Item[], items: Iterable<Item>): void {
  for (const item of items) list.push(item)
}

/** `-Infinity` if there are no values. */
export function maxOf(values: Iterable<number>): number {
  let max = -Infinity
  for (const value of values) max = Math.max(max, value)
  return max
}

/** `Infinity` if there are no values. */
export function minOf(values: Iterable<number>): number {
  let min = Infinity
  for (const value of values) min = Math.min(min, value)
  return min
}
