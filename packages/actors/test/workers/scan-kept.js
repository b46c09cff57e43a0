/**
 * Keeps every value and record until the slice has been read. Each value is filled with its offset.
 * @type {import('#actors/index.js').ScanMap<Uint8Array, Record<string, number>>}
 */
export default function keep(batches) {
  const kept = []
  for (const batch of batches) for (const record of batch) kept.push({ record, value: record.value })
  const counts = { intact: 0, shared: 0, overwritten: 0 }
  for (const { record, value } of kept) {
    if (value[0] === record.offset) counts.intact++
    if (value.buffer instanceof SharedArrayBuffer) counts.shared++
    try {
      void record.timestamp
    } catch (error) {
      if (/** @type {{ code?: string }} */ (error).code === 'RECORD_OVERWRITTEN') counts.overwritten++
    }
  }
  return counts
}
