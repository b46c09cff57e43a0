/** The summary that RocksDB's `db_bench` prints. */
export interface BenchReport {
  /** Summed over all threads. */
  operations: number
  seconds: number
}

/** Returns undefined if `output` has no summary for `benchmark`. */
export function parseReport(benchmark: string, output: string): BenchReport | undefined {
  const line = output.split('\n').find((line) => line.startsWith(benchmark))
  const found = /([\d.]+) seconds (\d+) operations/.exec(line ?? '')
  return found === null ? undefined : { seconds: Number(found[1]), operations: Number(found[2]) }
}
