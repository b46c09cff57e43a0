import { SCHEDULE_TOPIC, systemErrorCode } from '@walrus-log/core'

interface Damage {
  error: unknown
  /** Repeats the read that has failed. Without it, the next cut finds out. */
  probe: (() => void) | undefined
}

/** What lasts until a file is repaired or removed. A lack of memory or descriptors passes, and is not a topic's. */
export const isDamage = (error: unknown): boolean =>
  ['SEGMENT_CORRUPT', 'FORMAT_VERSION', 'EIO', 'EACCES'].includes(systemErrorCode(error))

/** An entity type's states and inbox refer to the offsets of its events, so its topics must stay in one cut. */
const typeOf = (topic: string): string => topic.replace(/\.(states|inbox|answers)$/, '')

/**
 * The topics that cuts leave out, because their files cannot be uploaded. The bucket keeps each as it last had it, so a takeover
 * finds it shortened, as after a power failure of an `'os'` topic.
 */
export class DamagedTopics {
  readonly #damage = new Map<string, Damage>()

  /** By topic. */
  get errors(): Map<string, unknown> {
    return new Map([...this.#damage].map(([topic, { error }]) => [topic, error]))
  }

  add(topic: string, error: unknown, probe?: () => void): void {
    this.#damage.set(topic, { error, probe })
  }

  delete(topic: string): void {
    this.#damage.delete(topic)
  }

  isHeld(topic: string): boolean {
    return this.#damage.size > 0 && [...this.#damage.keys()].some((damaged) => holdsBack(damaged, topic))
  }

  /** Lets the next cut try the topics that may be intact again. A probe spares it the upload of all that precedes the damage. */
  retry(): void {
    for (const [topic, { probe }] of this.#damage) {
      try {
        probe?.()
      } catch (error) {
        if (isDamage(error)) continue
      }
      this.#damage.delete(topic)
    }
  }
}

/** The topic of scheduled records has the sequences of their appends to every other topic, so none may get ahead of it. */
export const holdsBack = (damaged: string, topic: string): boolean =>
  damaged === SCHEDULE_TOPIC || typeOf(damaged) === typeOf(topic)
