// Reads the shapes in docs/reference/command-output.md, whose notation that page explains, and compares printed JSON with them.

import { readFileSync } from 'node:fs'

/** The alternatives for a value: objects, names and quoted literals. An array has the shape of its items. Without any, a value has no keys. */
type Shape = (Key[] | string)[]

interface Key {
  /** `...` for all keys of the shape. */
  name: string
  /** As in `stats: topics.isQueue`. */
  path: string
  isOptional: boolean
  shape: Shape
}

const PAGE = readFileSync(new URL('../../../../docs/reference/command-output.md', import.meta.url), 'utf8')
const BLOCKS = [...PAGE.matchAll(/^```text\n(.*?)^```/gms)].map(([, block]) => block).join('')
/** The keys of the API's types are documented by their declarations. */
const isOpaque = (name: string): boolean => name === 'any' || PAGE.includes(`[\`${name}\`](../../api/`)

export class DocumentedKeys {
  /** The shape of each command, and each named shape. */
  readonly #shapes = new Map<string, Shape>()
  /** The commands and the paths of keys that have not been printed yet. */
  readonly unseen = new Set<string>()
  readonly differences = new Set<string>()
  readonly commands: string[]

  constructor() {
    for (const [, names, text] of BLOCKS.matchAll(/^(\w[^{]*?)\s+(\{.*(?:\n .*)*)/gm)) {
      const shape = this.#parse(text.match(/\.\.\.|"?\w+"?|[{}?:]/g)!, `${names}: `)
      for (const name of names.split(', ')) this.#shapes.set(name, shape)
    }
    this.commands = [...this.#shapes.keys()].filter((name) => /^[a-z]/.test(name))
    for (const command of this.commands) this.unseen.add(command)
  }

  /** Compares one object that a command line has printed. */
  add(line: string, printed: unknown): void {
    const command = this.commands
      .filter((name) => `${line} `.startsWith(`${name} `))
      .sort()
      .at(-1)
    if (command === undefined) throw new Error(`the page does not list: ${line}`)
    const { differences, seen } = this.#compare(printed, [command], `${command}: `)
    for (const difference of differences) this.differences.add(difference)
    for (const path of [command, ...seen]) this.unseen.delete(path)
  }

  #parse(tokens: string[], prefix: string): Shape {
    const take = (token: string): boolean => tokens[0] === token && tokens.shift() !== undefined
    const keys = (): Key[] => {
      const all: Key[] = []
      while (!take('}')) {
        const name = tokens.shift()!
        const [path, isOptional] = [prefix + name, take('?')]
        if (name !== '...') this.unseen.add(path)
        all.push({ name, path, isOptional, shape: name === '...' || take(':') ? this.#parse(tokens, `${path}.`) : [] })
      }
      return all
    }
    const shape: Shape = []
    do shape.push(take('{') ? keys() : tokens.shift()!)
    while (take('or'))
    return shape
  }

  /** Resolves names, and the keys that `...` includes. */
  #objectsOf(shape: Shape): Key[][] {
    return shape.flatMap((each) =>
      typeof each === 'string'
        ? this.#objectsOf(this.#shapes.get(each) ?? [])
        : [each.flatMap((key) => (key.name === '...' ? this.#objectsOf(key.shape)[0] : key))],
    )
  }

  #compare(value: unknown, shape: Shape, prefix: string): { differences: string[]; seen: string[] } {
    const none = { differences: [], seen: [] }
    const joined = (all: { differences: string[]; seen: string[] }[]) => ({
      differences: all.flatMap(({ differences }) => differences),
      seen: all.flatMap(({ seen }) => seen),
    })
    const differs = (text: string) => ({ ...none, differences: [prefix + text] })
    if (value === null || shape.some((each) => typeof each === 'string' && isOpaque(each))) return none
    if (Array.isArray(value)) return joined(value.map((item) => this.#compare(item, shape, prefix)))
    if (typeof value !== 'object')
      return shape.length === 0 || shape.includes(JSON.stringify(value)) ? none : differs(` is ${value}`)
    const compareWith = (keys: Key[]) =>
      joined([
        ...keys.map(({ name, isOptional }) => (isOptional || name in value ? none : differs(`${name} is absent`))),
        ...Object.entries(value).map(([name, inner]) => {
          const key = keys.find((each) => each.name === name)
          if (key) return joined([{ ...none, seen: [key.path] }, this.#compare(inner, key.shape, `${prefix}${name}.`)])
          return differs(`${name} is undocumented`)
        }),
      ])
    const compared = this.#objectsOf(shape).map(compareWith)
    return compared.sort((one, other) => one.differences.length - other.differences.length)[0] ?? compareWith([])
  }
}
