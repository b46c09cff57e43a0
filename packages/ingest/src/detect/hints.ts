// The information that detection uses: a file's name, the user's options, and the file's first bytes.

import type { Format } from '../format.js'

/** What is known about an input apart from its bytes. */
export interface Hints {
  /** The name to show in messages. */
  name: string
  /** The file's path, for use in suggested commands. Undefined for standard input. */
  path: string | undefined
  topic: string
  encoding?: string | undefined
  format?: Format | undefined
  delimiter?: string | undefined
  quote?: 'double' | 'none' | undefined
  columns?: readonly string[] | undefined
  skipLines?: number | undefined
  allRows?: boolean | undefined
  records?: string | undefined
  key?: string | undefined
  resume?: boolean
  /** Earlier runs have read this log in `format`. */
  isKnown?: boolean
  /** Earlier runs have stored records of this very file. */
  isBegun?: boolean | undefined
}

/** The beginning of an input. */
export interface InputHead {
  bytes: Buffer
  /** The input ends here. */
  isEnd: boolean
  /** No more bytes will be supplied, so detection must decide now. */
  isLast: boolean
}
