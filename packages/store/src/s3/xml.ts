// A minimal XML parser for S3 listings and errors: elements without attributes, and character references.

import type { ObjectListing } from '../object-store.js'

const ENTITIES: Readonly<Record<string, string>> = { amp: '&', lt: '<', gt: '>', quot: '"', apos: "'" }
const CODE_POINT_MAX = 0x10_ffff

/** The content of each element of that name, still escaped. Takes linear time on any input. */
function* elements(xml: string, name: string): Generator<string, undefined> {
  const [open, close] = [`<${name}>`, `</${name}>`]
  for (let start = xml.indexOf(open); start !== -1;) {
    const end = xml.indexOf(close, start)
    if (end === -1) return
    yield xml.slice(start + open.length, end)
    start = xml.indexOf(open, end)
  }
}

export function textOf(xml: string, name: string): string | undefined {
  return elements(xml, name)
    .next()
    .value?.replace(
      /&(?:(amp|lt|gt|quot|apos)|#(\d{1,7}|x[\da-fA-F]{1,6}));/g,
      (whole, entity?: string, digits?: string) => {
        if (entity !== undefined) return ENTITIES[entity]
        const codePoint = Number(`0${digits}`)
        return codePoint <= CODE_POINT_MAX ? String.fromCodePoint(codePoint) : whole
      },
    )
}

/**
 * Parses a `ListObjectsV2` response, and strips `prefix` from its keys. Returns undefined unless it is a complete listing of that prefix.
 * The request does not set `encoding-type`, because servers disagree on what `+` means in URL-encoded keys.
 */
export function parseListing(xml: string, prefix: string): ObjectListing | undefined {
  if (!xml.includes('</ListBucketResult>')) return undefined
  const objects: ObjectListing['objects'] = []
  for (const entry of elements(xml, 'Contents')) {
    const [key, size] = [textOf(entry, 'Key'), textOf(entry, 'Size')]
    if (key === undefined || !key.startsWith(prefix) || !/^\d{1,15}$/.test(size ?? '')) return undefined
    // Consoles and some servers create empty objects as folder markers.
    if (!(key.endsWith('/') && size === '0')) objects.push({ key: key.slice(prefix.length), bytes: Number(size) })
  }
  if (textOf(xml, 'IsTruncated') !== 'true') return { objects, next: undefined }
  const next = textOf(xml, 'NextContinuationToken')
  return next ? { objects, next } : undefined
}
