import type { Figure } from '../figure.js'
import type { Settings } from '../settings.js'

/** A group of figures that are measured in the same rounds. */
export interface Case {
  name: string
  /** One line for `--list`. */
  about: string
  /** If true, the case runs only when `--only` names it. */
  isOptional?: boolean
  run: (settings: Settings) => Promise<Figure[]>
}
