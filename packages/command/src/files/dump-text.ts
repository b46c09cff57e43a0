// Formats the output of `walrus dump`.

import { isUtf8 } from 'node:buffer'
import type { DumpItem } from '@walrus-log/core'
import { printable, timeText } from '../output/record-text.js'

/** Bytes are printed as a string if they are valid UTF-8, and otherwise as `{ "base64": … }`. */
export function itemAsJson(item: DumpItem): string {
  return JSON.stringify(item, (_, value) => {
    if (!(value instanceof Uint8Array)) return value
    return isUtf8(value) ? textOf(value) : { base64: base64Of(value) }
  })
}

/** The human-readable form. A record's line is truncated to `columns`. */
export function itemAsLine(item: DumpItem, columns: number): string {
  switch (item.type) {
    case 'segment':
      return `segment ${hex(item.segmentId)}, partition ${item.partition}, base offset ${item.baseOffset}, epoch ${item.leaseEpoch}, created ${timeText(item.createdAt)}, ${item.acknowledgedOffset} acknowledged at creation${compressionText(item)}`
    case 'batch':
      return `byte ${item.position}: offsets ${item.offset} to ${item.offsetTo - 1}, ${item.bytes} bytes, epoch ${item.leaseEpoch}, ${item.acknowledgedOffset} acknowledged, producer ${hex(item.producerId)}/${item.producerEpoch} from ${item.sequenceFirst}`
    case 'record': {
      const key = item.key === null ? '' : `${partAsText(item.key)}  `
      const value = item.value === null ? '(no value)' : partAsText(item.value)
      const line = printable(`  ${item.offset}  ${timeText(item.timestamp)}  ${key}${value}`)
      return line.length <= columns ? line : `${line.slice(0, Math.max(columns - 1, 20))}…`
    }
    case 'damage': {
      const offsets = item.offsetTo > item.offset ? `offsets ${item.offset} to ${item.offsetTo - 1}` : 'offsets unknown'
      const kind = item.isGivenUp ? 'gap' : 'DAMAGE'
      return `${kind} at bytes ${item.position} to ${item.positionTo}: ${offsets} (${item.reason})`
    }
    case 'end':
      return `end at byte ${item.position} of ${item.fileBytes}: ${item.batches} batches, ${item.records} records, next offset ${item.offset}`
    case 'index':
      return `index of segment ${hex(item.segmentId)}: offsets ${item.baseOffset} to ${item.baseOffset + item.recordCount - 1}, ${item.batchCount} batches, ${item.dataBytes} bytes, times ${timeText(item.timestampFirst)} to ${timeText(item.timestampMax)}, sealed ${timeText(item.sealedMs)}, epoch ${item.epochLast}, digest ${hex(item.digest)}`
    case 'entry':
      return `  offset ${item.offset} at byte ${item.position}, latest earlier timestamp ${timeText(item.timestampMax)}`
  }
}

function compressionText({ compression, blocks, storedBytes }: Extract<DumpItem, { type: 'segment' }>): string {
  return compression === undefined
    ? ''
    : `, in ${blocks} blocks of ${compression} (${storedBytes} bytes; positions refer to the uncompressed data)`
}

const hex = (word: number): string => `0x${word.toString(16).padStart(8, '0')}`

const partAsText = (bytes: Uint8Array): string => (isUtf8(bytes) ? textOf(bytes) : base64Of(bytes))
const textOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString('utf8')
const base64Of = (bytes: Uint8Array): string => Buffer.from(bytes).toString('base64')
