// Decides where the records of a JSON file are: at the top level, or in an array inside an object.

import { skipSpace } from '../boundaries/boundaries.js'
import type { Layout } from '../layout.js'
import { listed } from '../listed.js'
import { invalid } from '../options.js'
import type { Hints, InputHead } from './hints.js'

/** An array inside a file's top-level object. */
interface List {
  /** Its property path, as in `data.items`. */
  path: string
  /** The position after its opening bracket. */
  start: number
}

/** Deeper arrays are not looked for, since each one's path costs time and memory. */
const PATH_DEPTH_MAX = 32

const STRING = /"(?:[^"\\]|\\.)*"/sy
const COLON = /\s*:\s*/y

/** The result of scanning an object, which may be incomplete. */
interface Found {
  /** The arrays found in the object, except those nested in other arrays. */
  lists: List[]
  /** Whether it is a GeoJSON `FeatureCollection`. */
  isCollection: boolean
  /** The position after its closing brace; undefined if the text ends before that. */
  end: number | undefined
}

/** Scans a JSON object for arrays. `text` must have one character per byte. */
function scanObject(text: string, from: number): Found {
  const lists: List[] = []
  const names: string[] = []
  let isCollection = false
  let name = ''
  let listDepth = 0
  for (let at = from; at < text.length; at++) {
    const character = text[at]
    if (character === '"') {
      STRING.lastIndex = at
      const string = STRING.exec(text)?.[0]
      if (string === undefined) break
      at += string.length - 1
      if (listDepth > 0) continue
      COLON.lastIndex = at + 1
      if (COLON.test(text)) name = Buffer.from(string.slice(1, -1), 'latin1').toString()
      else if (names.length === 1 && name === 'type') isCollection ||= string === '"FeatureCollection"'
    } else if (character === '[') {
      if (listDepth++ === 0 && names.length <= PATH_DEPTH_MAX)
        lists.push({ path: [...names.slice(1), name].join('.'), start: at + 1 })
    } else if (character === ']') {
      listDepth--
    } else if (listDepth === 0 && character === '{') {
      names.push(name)
    } else if (listDepth === 0 && character === '}') {
      names.pop()
      if (names.length === 0) return { lists, isCollection, end: at + 1 }
    }
  }
  return { lists, isCollection, end: undefined }
}

/** Detects the layout from the file's head, or returns undefined if it needs more bytes. */
export function jsonLayout({ bytes, isEnd, isLast }: InputHead, { name, records, path }: Hints): Layout | undefined {
  const layout: Layout = {
    format: 'json',
    headBytes: 0,
    table: undefined,
    list: undefined,
    isOldMac: false,
    isEmpty: false,
    text: 'json',
    notes: [],
  }
  const text = bytes.toString('latin1')
  const from = skipSpace(bytes, 0, bytes.length)
  if (from === bytes.length) return isEnd || isLast ? layout : undefined
  if (text[from] !== '{') {
    if (records !== undefined)
      throw invalid('records', `option records: ${name} is not an object with lists; nothing was written`)
    return layout
  }
  const { lists, isCollection, end } = scanObject(text, from)
  const isGeo = isCollection || (path?.toLowerCase().endsWith('.geojson') ?? false)
  const wanted = records ?? (isGeo ? 'features' : undefined)
  const list = lists.find((other) => other.path === wanted)
  if (list) return { ...layout, headBytes: list.start, list: list.path, text: `json, the elements of ${list.path}` }
  if (records !== undefined) {
    if (end === undefined && !isEnd) return undefined
    const known = lists.length > 0 ? `its lists are ${listed(lists.map((other) => other.path))}` : 'it has no lists'
    throw invalid(
      'records',
      `option records: ${name} has no list ${JSON.stringify(records)}, ${known}; nothing was written`,
    )
  }
  if (end === undefined && !isLast) return undefined
  const listOfObjects = lists.find(({ start }) => text[skipSpace(bytes, start, bytes.length)] === '{') ?? lists[0]
  const isOne =
    lists.length > 0 && (end === undefined || (isEnd && skipSpace(bytes, end, bytes.length) === bytes.length))
  return isOne
    ? { ...layout, text: `json, one object; --records ${listOfObjects.path} ingests the elements of its list` }
    : layout
}
