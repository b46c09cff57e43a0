/** Limit on producer threads. A value above any host's core count is probably a mistake. */
export const PRODUCERS_MAX = 64

/** The longest interval between syncs: an hour. */
export const EVERY_MS_MAX = 3_600_000

/** Limit on the lines to skip before a CSV header. */
export const SKIP_LINES_MAX = 10_000
