/** @type {import('#actors/index.js').ScanMap<number, { from: number, to: number, offsets: number[] }[]>} */
export default function ranges(batches, { from, to }) {
  const offsets = []
  for (const batch of batches) for (const { offset } of batch) offsets.push(offset)
  return [{ from, to, offsets }]
}
