/** A microbenchmark. */
export interface Piece {
  name: string
  /** Name of the baseline piece, if any. */
  against?: string
  /** Runs `times` iterations. The result depends on all of them, so that none is optimized away. */
  run: (times: number) => number
}
