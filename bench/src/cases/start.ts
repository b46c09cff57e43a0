import { atMost, type Figure, figureOf } from '../figure.js'
import { EMPTY, measureStarts, WALRUS_PROGRAM } from '../process-start.js'
import { type Settings, scaled } from '../settings.js'
import type { Case } from './case.js'

/** A start takes little time, so each round measures several. */
const STARTS_PER_ROUND = 5

const inMebibytes = (bytes: number): number => bytes / 2 ** 20

async function runStart(settings: Settings): Promise<Figure[]> {
  const count = settings.rounds * scaled(settings, STARTS_PER_ROUND, 1)
  const { result } = await settings.patience.quietly(() =>
    measureStarts({ walrus: WALRUS_PROGRAM }, settings.directory, count),
  )
  const { walrus, [EMPTY]: empty } = result
  return [
    figureOf({
      name: 'start/time',
      unit: 'ms',
      against: 'the whole run of an empty process',
      values: walrus.ms,
      baselines: empty.ms,
      target: atMost(3.5),
    }),
    figureOf({
      name: 'start/memory',
      unit: 'MiB',
      against: EMPTY,
      values: walrus.peakBytes.map(inMebibytes),
      baselines: empty.peakBytes.map(inMebibytes),
      target: atMost(2.4),
    }),
  ]
}

export const start: Case = {
  name: 'start',
  about: 'from the start of a process to its first durable append, and its peak memory: against an empty process',
  run: runStart,
}
