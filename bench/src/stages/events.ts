export interface Event {
  id: number
  url: string
  agent: string
}

export interface Enriched extends Event {
  hash: number
  /** When the handler returned, by `nowMs`. Only if delays are measured. */
  handledAt?: number
}

/** What a handler does with each event. */
export interface Work {
  /** How often it hashes the agent. With 0 it only copies. */
  passes: number
  isStamped?: boolean
}

/** Tens of microseconds of computing, which is several times the stage's own cost. */
export const BUSY: Work = { passes: 400 }
export const COPYING: Work = { passes: 0 }
export const INPUT = 'events'
export const OUTPUT = 'enriched'
export const GROUP = 'bench'

const KEYS = 5000
const AGENT = 'Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/126.0.0.0 Safari/537.36'
const FNV_PRIME = 16777619

export const eventOf = (id: number): Event => ({ id, url: `https://example.org/pages/${id}`, agent: AGENT })
export const keyOf = (id: number): string => `user-${id % KEYS}`

/** A clock that all threads share. */
export const nowMs = (): number => Number(process.hrtime.bigint()) / 1e6

export function enrich({ id, url, agent }: Event, { passes, isStamped }: Work): Enriched {
  let hash = id
  for (let pass = 0; pass < passes; pass++)
    for (let at = 0; at < agent.length; at++) hash = Math.imul(hash ^ agent.charCodeAt(at), FNV_PRIME)
  return isStamped ? { id, url, agent, hash, handledAt: nowMs() } : { id, url, agent, hash }
}
