import { checksumSmall } from '../../format/crc32.js'
import { hex } from '../../format/index-file.js'
import { FORMAT_VERSION } from '../../format/layout.js'
import { Region } from '../../format/region.js'

export const CONFIG_FILE = 'topic.json'

/** Some hundred bytes are written; a longer file is none, and is not read into memory. */
export const SETTINGS_BYTES_MAX = 64 * 1024

/** `unchecked`: written by a version that put no checksum there. */
export type SettingsCheck = 'sound' | 'unchecked' | 'damaged'

/** Settings with `durability: 'store'` have the next version, so that older releases refuse them as such, and not as damage. */
export const settingsVersion = (config: object): number =>
  'durability' in config && config.durability === 'store' ? FORMAT_VERSION + 1 : FORMAT_VERSION

/** A topic's settings as the bytes of its file: JSON for people, with a checksum over itself. */
export function encodeSettings(config: object): Uint8Array {
  return new TextEncoder().encode(withCheck({ version: settingsVersion(config), ...config }))
}

/** Whether the file's bytes are exactly those that Walrus writes for what they say. Not whether that can be. */
export function checkSettings(bytes: Uint8Array): SettingsCheck {
  try {
    const text = new TextDecoder('utf-8', { fatal: true }).decode(bytes)
    const parsed: unknown = JSON.parse(text)
    if (typeof parsed !== 'object' || parsed === null) return 'damaged'
    const { check, ...settings } = parsed as Record<string, unknown>
    if (check === undefined) return Object.keys(settings).every((name) => UNCHECKED.has(name)) ? 'unchecked' : 'damaged'
    return text === withCheck(settings) ? 'sound' : 'damaged'
  } catch {
    return 'damaged'
  }
}

/** Longer files than any that Walrus writes are not searched. */
const MENDED_BYTES_MAX = 4096

/**
 * The file as it was before one of its bytes was damaged, found by trying every other byte in every place. Undefined
 * if none makes the checksum hold. At most one does, because CRC-32 detects all differences of up to four bytes in a
 * row.
 */
export function mendSettings(bytes: Uint8Array): Uint8Array | undefined {
  if (bytes.length > MENDED_BYTES_MAX) return undefined
  const tried = bytes.slice()
  for (let at = 0; at < tried.length; at++) {
    for (let change = 1; change < 256; change++) {
      tried[at] = bytes[at] ^ change
      if (checkSettings(tried) === 'sound') return tried
    }
    tried[at] = bytes[at]
  }
  return undefined
}

/** What a file without checksum may hold: all that there was before it. A checksum under a damaged name is not among it. */
const UNCHECKED: ReadonlySet<string> = new Set([
  'version',
  'name',
  'partitions',
  'codec',
  'durability',
  'segmentBytes',
  'segmentEntries',
  'createdMs',
])

function withCheck(settings: Record<string, unknown>): string {
  const bytes = new TextEncoder().encode(JSON.stringify(settings))
  const region = Region.allocate(bytes.length)
  region.u8.set(bytes)
  const check = hex(checksumSmall(region, 0, bytes.length))
  return `${JSON.stringify({ ...settings, check }, null, 2)}\n`
}
