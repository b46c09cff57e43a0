/**
 * One measured figure, as printed by `--json`. `value` and `baseline` are medians over the rounds. `ratio` is the median of the per-round
 * ratios, because noise during a round affects both sides alike.
 */
export interface Figure {
  /** `case/figure`. */
  name: string
  value: number
  unit: string
  /** The baseline from the same rounds, in the same unit; null if there is none. */
  baseline: number | null
  /** Description of the baseline. */
  against: string | null
  /** value / baseline. */
  ratio: number | null
  /** The minimum and maximum over the rounds. `on` determines whether they refer to the value or to the ratio. */
  spread: [number, number] | null
  target: number | null
  /** Whether the target is a lower or an upper bound; null without a target. */
  bound: '>=' | '<=' | null
  on: 'ratio' | 'value'
  reached: boolean | null
  /** Context needed to interpret the figure. */
  note?: string
}

export interface Target {
  bound: '>=' | '<='
  value: number
}

export const atLeast = (value: number): Target => ({ bound: '>=', value })
export const atMost = (value: number): Target => ({ bound: '<=', value })

export interface FigureParts {
  name: string
  unit: string
  against: string | null
  /** One per round, in `unit`. */
  values: readonly number[]
  /** One baseline for each round in `values`. */
  baselines?: readonly number[]
  target?: Target
  on?: 'ratio' | 'value'
  note?: string
}

/** The target applies to the ratio if there are baselines, unless `on` says otherwise. */
export function figureOf(parts: FigureParts): Figure {
  const { name, unit, against, values, baselines, target, note } = parts
  const ratios = baselines?.map((baseline, round) => values[round] / baseline)
  const on = parts.on ?? (ratios === undefined ? 'value' : 'ratio')
  const measured = on === 'ratio' && ratios !== undefined ? ratios : values
  const middle = median(measured)
  return {
    name,
    value: median(values),
    unit,
    baseline: baselines === undefined ? null : median(baselines),
    against,
    ratio: ratios === undefined ? null : median(ratios),
    spread: [Math.min(...measured), Math.max(...measured)],
    target: target?.value ?? null,
    bound: target?.bound ?? null,
    on,
    reached: target === undefined ? null : target.bound === '>=' ? middle >= target.value : middle <= target.value,
    ...(note === undefined ? {} : { note }),
  }
}

export function median(values: readonly number[]): number {
  const sorted = [...values].sort((left, right) => left - right)
  const middle = sorted.length >>> 1
  return sorted.length % 2 === 1 ? sorted[middle] : (sorted[middle - 1] + sorted[middle]) / 2
}
