// The places in which the public API must behave alike, and the comparison of what a story observes in each.

import { afterAll, expect, onTestFinished } from 'vitest'
import { isWalrusError, type OpenOptions, Walrus, withTestKit } from 'walrus-log'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import { waiting } from '../../packages/core/test/support/waiting.js'

export interface Place {
  walrus: Walrus
  /** Another opener of a shared log, which acts like another process. Elsewhere it is `walrus` itself. */
  peer: Walrus
}

export type Observations = Record<string, unknown>
/** Makes a call, and notes its outcome under the label. */
export type See = (label: string, call: () => unknown) => Promise<void>
type Story = (place: Place, see: See) => Promise<unknown>

/**
 * What differs from a plain log. `shared` applies to the owner and to the other process. Each difference must be listed in
 * docs/guide/shared-log.md or docs/guide/testing.md.
 */
export interface Differences {
  shared?: Observations
  kit?: Observations
}

type AtEnd = (clean: () => Promise<void> | void) => void
type RealPlaces = Record<'plain' | 'owner' | 'other', Place>

type OptionsOf = (directory: string) => Promise<OpenOptions>

async function openPlaces(atEnd: AtEnd, optionsOf?: OptionsOf): Promise<RealPlaces> {
  /** Opens a new log once for each entry. The first to open a shared log is its owner. */
  async function open(...openers: OpenOptions[]): Promise<Walrus[]> {
    const directory = temporaryDirectory(atEnd)
    const common = { writerThreadsMax: 1, onEvent() {}, ...(await optionsOf?.(directory)) }
    const opened: Walrus[] = []
    for (const options of openers) {
      const walrus = await Walrus.open(directory, { ...common, ...options })
      atEnd(() => walrus.close().catch(() => {}))
      opened.push(walrus)
    }
    return opened
  }
  const twice = [{ shared: true }, { shared: true }]
  const [[plain], first, second] = await Promise.all([open({}), open(...twice), open(...twice)])
  return {
    plain: { walrus: plain, peer: plain },
    owner: { walrus: first[0], peer: first[1] },
    other: { walrus: second[1], peer: second[0] },
  }
}

/** Opens logs on first use, and closes them after the file's last test. Stories in them need names of their own. */
export function commonPlaces(): () => Promise<RealPlaces> {
  const cleanups: Parameters<AtEnd>[0][] = []
  let opened: Promise<RealPlaces> | undefined
  afterAll(async () => {
    for (const clean of cleanups.reverse()) await clean()
  })
  return () => {
    opened ??= openPlaces((clean) => cleanups.push(clean))
    return opened
  }
}

/** For a story that closes its log, or needs options. */
export const ownPlaces = (optionsOf?: OptionsOf): Promise<RealPlaces> => openPlaces(onTestFinished, optionsOf)

/** Results' fields that depend on the time, the process, or the layout of the files. */
const VARYING =
  /^(at|pid|thread|threadId|host|member|lagSeconds|bytes|storedBytes|timestamp|(added|created|due|duration|finished|first|last|since|started)(At|Ms))$/

function describeError(error: unknown): string {
  if (!isWalrusError(error)) return (error as Error).name
  const { code, field, message } = error
  // No place is a cluster, so advice about one would mislead.
  const advice = / (cluster|nodes?)\b/.test(message) ? message : undefined
  return [code, field, advice].filter(Boolean).join(' ')
}

/** A call's result as JSON without the values that vary, or `throws CODE field`, or `rejects CODE field`. */
export async function outcomeOf(call: () => unknown): Promise<unknown> {
  let result: unknown
  try {
    result = call()
  } catch (error) {
    return `throws ${describeError(error)}`
  }
  try {
    const text = JSON.stringify(await result, (key, value) =>
      VARYING.test(key) && value !== undefined ? typeof value : value,
    )
    return text === undefined ? 'done' : JSON.parse(text)
  } catch (error) {
    return `rejects ${describeError(error)}`
  }
}

async function observe(name: string, story: Story, place: Place): Promise<Observations> {
  const seen: Observations = {}
  await story(place, async (label, call) => {
    seen[label] = await waiting(`${label} (${name})`, outcomeOf(call))
  })
  return seen
}

/**
 * Runs the story in every place, and expects what it saw on the plain log, except for the differences. Returns that. The kit's clock stands
 * still, so a call that waits for a timer hangs.
 */
export async function compare(
  opening: Promise<RealPlaces>,
  story: Story,
  { shared, kit: inKit }: Differences = {},
): Promise<Observations> {
  const places = await opening
  const [plain, owner, other, kit] = await Promise.all([
    ...Object.entries(places).map(([name, place]) => observe(name, story, place)),
    withTestKit(({ walrus }) => observe('kit', story, { walrus, peer: walrus }), {
      onEvent() {},
    }),
  ])
  expect({ owner, other, kit }).toEqual({
    owner: { ...plain, ...shared },
    other: { ...plain, ...shared },
    kit: { ...plain, ...inKit },
  })
  return plain
}
