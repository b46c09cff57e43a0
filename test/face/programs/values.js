/** @type {import('walrus-log').ScanMap<number, number[]>} */
export default function values(batches) {
  const found = []
  for (const batch of batches) for (const { value } of batch) found.push(value)
  return found
}
