import { checksumSmall } from '../../format/crc32.js'
import { hex } from '../../format/index-file.js'
import { FORMAT_VERSION } from '../../format/layout.js'
import { Region } from '../../format/region.js'
import { FEATURES, KNOWN_FEATURES, missingFeatures } from './features.js'

export const CONFIG_FILE = 'topic.json'

/** A settings file is normally a few hundred bytes. A file above this limit is invalid, and is not read into memory. */
export const SETTINGS_BYTES_MAX = 64 * 1024

export type SettingsCheck = 'sound' | 'damaged'

const FEATURES_OF_0_5 = KNOWN_FEATURES.filter((name) => ['0.4.0', '0.5.0'].includes(FEATURES[name].since))

/** The settings file's version. `durability: 'store'` raises it, and so does a feature after 0.5.0. 0.9.0 requires exactly this version. */
export function settingsVersion({ durability, features }: { durability?: unknown; features?: unknown }): number {
  if (Array.isArray(features) && missingFeatures(features, FEATURES_OF_0_5).length > 0) return FORMAT_VERSION + 2
  return durability === 'store' ? FORMAT_VERSION + 1 : FORMAT_VERSION
}

/** Encodes a topic's settings as human-readable JSON with an embedded checksum. */
export function encodeSettings(config: object, indent?: number): Uint8Array {
  const settings = { version: settingsVersion(config), ...config }
  return layOut({ ...settings, check: checkOf(settings) }, indent)
}

const layOut = (content: unknown, indent = 2): Uint8Array =>
  new TextEncoder().encode(`${JSON.stringify(content, null, indent)}\n`)

/** Throws unless the bytes are JSON in UTF-8. */
export const parseSettings = (bytes: Uint8Array): unknown =>
  JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(bytes))

/** Checks the content against its checksum. Ignores white space, which a formatter may have changed. Does not validate the values. */
export function checkSettings(bytes: Uint8Array): SettingsCheck {
  try {
    const { check, ...settings } = parseSettings(bytes) as Record<string, unknown>
    return check === checkOf(settings) ? 'sound' : 'damaged'
  } catch {
    return 'damaged'
  }
}

/** The largest file that `repairSettings` tries to repair. A brute-force search would take too long for larger files. */
const REPAIRABLE_BYTES_MAX = 4096

/**
 * Repairs a single corrupt byte by trying every value at every position. Returns undefined if none is corrupt, or no change
 * satisfies the checksum. At most one content does, because CRC-32 detects every error burst of up to four bytes.
 */
export function repairSettings(bytes: Uint8Array): Uint8Array | undefined {
  if (bytes.length > REPAIRABLE_BYTES_MAX || checkSettings(bytes) === 'sound') return undefined
  const tried = bytes.slice()
  for (let at = 0; at < tried.length; at++) {
    for (let change = 1; change < 256; change++) {
      tried[at] = bytes[at] ^ change
      if (checkSettings(tried) === 'sound') return layOut(parseSettings(tried))
    }
    tried[at] = bytes[at]
  }
  return undefined
}

function checkOf(settings: Record<string, unknown>): string {
  const bytes = new TextEncoder().encode(JSON.stringify(settings))
  const region = Region.allocate(bytes.length)
  region.u8.set(bytes)
  return hex(checksumSmall(region, 0, bytes.length))
}
