// The keys of a cluster's objects: `cluster`, `owners/<number>`, and `topics/<topic id>/<partition>/<first offset>.<version>.<random>.<level>`.

/** Records which cluster owns the prefix. */
export const CLAIM_KEY = 'cluster'
/** Numbered claims. The highest one determines which copy of that cluster may write. */
export const OWNERS_PREFIX = 'owners/'
export const TOPICS_PREFIX = 'topics/'

const OFFSET_DIGITS = 16
const KEY = /^topics\/([^/]+\/\d+)\/((\d{16})\.(\d{1,16})\.[0-9a-f]{16}\.(\d{1,2}))$/

export interface ObjectName {
  /** The topic's id and the partition's number. */
  partition: string
  name: string
  first: number
  /** The version of the partition's metadata that the upload is based on. The object can be added only in the very next version. */
  version: number
  /** 0 for records; otherwise the height of an index page. */
  level: number
}

export const keyOf = (partition: string, name: string): string => `${TOPICS_PREFIX}${partition}/${name}`

export const ownerKey = (number: number): string => `${OWNERS_PREFIX}${String(number).padStart(OFFSET_DIGITS, '0')}`

export const nameOf = (first: number, version: number, random: string, level: number): string =>
  `${String(first).padStart(OFFSET_DIGITS, '0')}.${version}.${random}.${level}`

/** Undefined for a key that no node would write. */
export function parseKey(key: string): ObjectName | undefined {
  const [, partition, name, first, version, level] = KEY.exec(key) ?? []
  if (name === undefined) return undefined
  return { partition, name, first: Number(first), version: Number(version), level: Number(level) }
}
