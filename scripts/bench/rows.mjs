/** @param {string[]} cells */
export const printRow = (...cells) =>
  process.stdout.write(
    `${cells
      .map((cell) => cell.padEnd(28))
      .join('')
      .trimEnd()}\n`,
  )

/** The median and the range. @param {number[]} numbers @param {number} digits */
export function summaryOf(numbers, digits) {
  const sorted = numbers.toSorted((left, right) => left - right).map((number) => number.toFixed(digits))
  return `${sorted[sorted.length >> 1]} (${sorted[0]}..${sorted.at(-1)})`
}
