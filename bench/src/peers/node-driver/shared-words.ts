/** Indexes into the memory that the driver's threads share. The per-producer counters start at `COUNTS_AT`. */
export const WARM_GO_AT = 0
export const WARM_STOP_AT = 1
export const GO_AT = 2
export const STOP_AT = 3
export const COUNTS_AT = 4
