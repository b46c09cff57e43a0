import { Region } from '@walrus-log/core'
import { aligned } from './entry.js'
import { LOOP_BYTES_MAX } from './packing.js'

/**
 * Encodes the most common kind of message: one small object of numbers, short strings and constants. A single pass both checks and writes
 * it. The object's ordered keys are its shape, which is sent once per lane:
 *
 *   word 0       low 16 bits: the shape's number; high 16 bits: the byte offset of its keys, or 0 if already sent
 *   word 1       the members' kinds, 4 bits each
 *   from byte 8  the members, each 8-aligned: a number as a double, a string as its length and characters (one byte each);
 *                constants take no space
 *   keys         the length of their JSON, then the JSON
 */
const HEAD_BYTES = 8
const KIND_BITS = 4
const KINDS_BITS = 32
/** A constant's kind is its index here. */
const CONSTANTS = [undefined, null, false, true] as const
const KIND_NUMBER = 4
const KIND_TEXT = 5
/** The maximum length of a string in this encoding. Longer strings are faster to encode with a native call. */
const TEXT_MAX = 63
const OBJECT_BYTES_MAX = HEAD_BYTES + (KINDS_BITS / KIND_BITS) * (TEXT_MAX + 1)
const KEYS_SHIFT = 16
/** The maximum size of an encoder's trie of keys. The encoder clears a full trie, and resends each shape when it is next used. */
const STEPS_MAX = 1024

const objectPrototype = Object.prototype
const isOwn = objectPrototype.hasOwnProperty

/** A node in the trie of object keys. */
class Step {
  readonly from: Step | null
  readonly by: string
  /** The key of the first child, which is in `next`. Most nodes have only one child. The initial value matches no valid key. */
  key = '__proto__'
  next: Step | null = null
  others: Map<string, Step> | null = null
  /** The number of the shape that ends here, or -1 if it has not been sent. */
  shape = -1

  constructor(from: Step | null, by: string) {
    this.from = from
    this.by = by
  }

  get keys(): string[] {
    const keys: string[] = []
    for (let step: Step = this; step.from !== null; step = step.from) keys.push(step.by)
    return keys.reverse()
  }
}

export class ObjectEncoder {
  /** The size of the last encoded object. `isNew` says whether it defines a new shape. */
  bytes = 0
  isNew = false
  readonly #region = Region.allocate(OBJECT_BYTES_MAX)
  #end = 0
  #keys: Uint8Array | null = null
  #root = new Step(null, '')
  #steps = 0
  #shapes = 0

  /** Encodes the object, which runs its getters. Returns false if this encoding cannot represent the object. */
  encode(value: object): boolean {
    // Read a property first, so that V8 can constant-fold `getPrototypeOf` instead of calling its runtime.
    if (value.constructor !== Object || Object.getPrototypeOf(value) !== objectPrototype) return false
    const { u8, u32, f64 } = this.#region
    let step = this.#root
    let at = HEAD_BYTES
    let kinds = 0
    let shift = 0
    for (const key in value) {
      if (shift === KINDS_BITS || !isOwn.call(value, key)) return false
      const member = (value as Record<string, unknown>)[key]
      let kind: number
      if (typeof member === 'number') {
        kind = KIND_NUMBER
        f64[at >>> 3] = member
        at += 8
      } else if (typeof member === 'string') {
        kind = KIND_TEXT
        at = writeText(u8, at, member)
        if (at < 0) return false
      } else {
        kind = kindOfConstant(member)
        if (kind < 0) return false
      }
      const next = key === step.key ? step.next : this.#follow(step, key)
      if (next === null) return false
      step = next
      kinds |= kind << shift
      shift += KIND_BITS
    }
    this.#end = at
    this.bytes = at
    this.isNew = step.shape < 0
    if (this.isNew) this.#define(step)
    else this.#keys = null
    u32[0] = this.isNew ? step.shape | (at << KEYS_SHIFT) : step.shape
    u32[1] = kinds
    return true
  }

  /** Finds or adds the child node for a key other than `step.key`. Returns null if the object must use the general packer. */
  #follow(step: Step, key: string): Step | null {
    const known = step.others?.get(key)
    if (known !== undefined) return known
    if (key === '__proto__') return null
    if (this.#steps === STEPS_MAX) {
      this.forget()
      return null
    }
    this.#steps++
    const next = new Step(step, key)
    if (step.next === null) {
      step.key = key
      step.next = next
    } else {
      step.others ??= new Map()
      step.others.set(key, next)
    }
    return next
  }

  #define(step: Step): void {
    step.shape = this.#shapes++
    this.#keys = Buffer.from(JSON.stringify(step.keys))
    this.bytes = this.#end + 4 + this.#keys.length
  }

  /** Writes the encoded object to [at, at + bytes). */
  write(region: Region, at: number): void {
    const end = this.#end
    if (end <= LOOP_BYTES_MAX) {
      const source = this.#region.u32
      const target = region.u32
      const to = at >>> 2
      for (let word = 0; word < end >>> 2; word++) target[to + word] = source[word]
    } else region.put(at, this.#region.view(0, end))
    const keys = this.#keys
    if (keys === null) return
    region.u32[(at + end) >>> 2] = keys.length
    region.put(at + end + 4, keys)
  }

  forget(): void {
    this.#root = new Step(null, '')
    this.#steps = 0
    this.#shapes = 0
  }
}

/** Writes a string. Returns the position of the next member, or -1 if the string is too long or not Latin-1. */
function writeText(u8: Uint8Array, at: number, text: string): number {
  const { length } = text
  if (length > TEXT_MAX) return -1
  let codes = 0
  for (let index = 0; index < length; index++) {
    const code = text.charCodeAt(index)
    codes |= code
    u8[at + 1 + index] = code
  }
  u8[at] = length
  return codes > 0xff ? -1 : aligned(at + 1 + length)
}

function kindOfConstant(value: unknown): number {
  switch (value) {
    case undefined:
      return 0
    case null:
      return 1
    case false:
      return 2
    case true:
      return 3
    default:
      return -1
  }
}

// The state of the current decode: the next member's position, and the kinds of the remaining members.
let source: Region
let position = 0
let kindsLeft = 0

function readMember(): unknown {
  const kind = kindsLeft & (2 ** KIND_BITS - 1)
  kindsLeft >>>= KIND_BITS
  if (kind === KIND_NUMBER) {
    const value = source.f64[position >>> 3]
    position += 8
    const integer = value | 0
    // Return a whole number as a small integer, which needs no allocation.
    return integer === value && integer !== 0 ? integer : value
  }
  return kind === KIND_TEXT ? readText() : CONSTANTS[kind]
}

/** One reusable array of character codes per string length. */
const codeLists = Array.from({ length: TEXT_MAX + 1 }, (_, length) => new Array<number>(length).fill(0))

function readText(): string {
  const { u8 } = source
  const length = u8[position]
  const from = position + 1
  position = aligned(from + length)
  const codes = codeLists[length]
  for (let index = 0; index < length; index++) codes[index] = u8[from + index]
  return String.fromCharCode.apply(null, codes)
}

/** A shape is compiled after this many reads. It is not compiled at once, because compiling costs as much as a few hundred reads. */
const READS_BEFORE_CODE = 10

/** Builds objects of one shape from the values that `readMember` returns. */
class Shape {
  read: () => object

  constructor(keys: readonly string[]) {
    let reads = 0
    const readSlowly = (): object => {
      if (++reads === READS_BEFORE_CODE) this.read = codeFor(keys) ?? readSlowly
      return Object.fromEntries(keys.map((key) => [key, readMember()]))
    }
    this.read = readSlowly
  }
}

/** Compiles an object literal, as msgpackr does. A literal is several times faster than setting the keys one by one. */
function codeFor(keys: readonly string[]): (() => object) | undefined {
  const members = keys.map((key) => `${JSON.stringify(key)}:read()`)
  try {
    return new Function('read', `return () => ({${members}})`)(readMember) as () => object
  } catch {
    // Code generation from strings is disabled.
    return undefined
  }
}

export class ObjectDecoder {
  #shapes: Shape[] = []

  decode(region: Region, at: number): object {
    const word = at >>> 2
    const head = region.u32[word]
    const shape = head & (2 ** KEYS_SHIFT - 1)
    const keysAt = head >>> KEYS_SHIFT
    if (keysAt !== 0) this.#shapes[shape] = new Shape(readKeys(region, at + keysAt))
    source = region
    position = at + HEAD_BYTES
    kindsLeft = region.u32[word + 1]
    return this.#shapes[shape].read()
  }

  reset(): void {
    this.#shapes = []
  }
}

function readKeys(region: Region, at: number): string[] {
  const bytes = region.u32[at >>> 2]
  return JSON.parse(Buffer.from(region.u8.slice(at + 4, at + 4 + bytes)).toString())
}
