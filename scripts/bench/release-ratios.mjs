// Computes the ratios that bench-release.mjs prints.

/** A workload is too slow if it runs below this fraction of a release's rate. */
export const RATIO_MIN = 0.9

/** The per-round ratios of this build's rate to each earlier build's rate, for one workload. */
export class Ratios {
  /** @type {number[][]} */
  #sorted = []

  /** @param {number[][]} rates per round: this build's first, then each earlier build's (empty if that build lacks the workload) */
  add([own, ...earlier]) {
    this.#sorted = earlier.map((rates, build) =>
      [...(this.#sorted[build] ?? []), ...rates.map((rate, round) => own[round] / rate)].sort((a, b) => a - b),
    )
    return this
  }

  get isSlow() {
    return this.#sorted.some((ratios) => medianOf(ratios) < RATIO_MIN)
  }

  /** For each earlier build, the median and the range. */
  get cells() {
    return this.#sorted.map((ratios) => {
      if (ratios.length === 0) return '-'
      const [median, least, most] = [medianOf(ratios), ratios[0], ratios[ratios.length - 1]].map((n) => n.toFixed(2))
      return `${median} (${least}..${most})`
    })
  }
}

/** @param {number[]} sorted */
const medianOf = (sorted) => sorted[sorted.length >> 1]
