import type { ChildrenStrategy, OnFailure } from '#actors/runtime/supervision.js'

/** Describes an actor, and the children that it spawns each time it is set up. */
export interface Spec {
  name: string
  onFailure: OnFailure
  restartsMax: number
  strategy: ChildrenStrategy
  children: Spec[]
}

interface Node {
  spec: Spec
  path: string
  parent: Node | undefined
  restartTimes: number[]
  children: Node[]
}

export const WINDOW_MS = 10_000

/** A reference model of supervision. After each failure, it predicts which actors are alive and how often each was set up. */
export class SupervisionModel {
  readonly setUps = new Map<string, number>()
  readonly #roots: Node[]

  constructor(specs: readonly Spec[]) {
    this.#roots = specs.map((spec) => this.#make(spec, undefined))
  }

  get living(): string[] {
    const paths: string[] = []
    const list = (nodes: readonly Node[]) => {
      for (const node of nodes) {
        paths.push(node.path)
        list(node.children)
      }
    }
    list(this.#roots)
    return paths.sort()
  }

  fail(path: string, nowMs: number): void {
    this.#fail(this.#find(path, this.#roots)!, nowMs)
  }

  #fail(node: Node, nowMs: number): void {
    const { spec, parent } = node
    switch (spec.onFailure) {
      case 'resume':
        return
      case 'stop':
        this.#end(node)
        return
      case 'escalate':
        if (parent === undefined) this.#end(node)
        else this.#fail(parent, nowMs)
        return
      case 'restart':
        node.restartTimes = node.restartTimes.filter((timeMs) => nowMs - timeMs < WINDOW_MS)
        if (node.restartTimes.length >= spec.restartsMax) this.#end(node)
        else {
          node.restartTimes.push(nowMs)
          for (const each of this.#sharing(node)) this.#setUp(each)
        }
    }
  }

  #end(node: Node): void {
    const siblings = node.parent?.children ?? this.#roots
    for (const each of this.#sharing(node)) siblings.splice(siblings.indexOf(each), 1)
  }

  #sharing(node: Node): Node[] {
    const { parent } = node
    if (parent === undefined || parent.spec.strategy === 'one-for-one') return [node]
    if (parent.spec.strategy === 'all-for-one') return [...parent.children]
    return parent.children.slice(parent.children.indexOf(node))
  }

  #make(spec: Spec, parent: Node | undefined): Node {
    const node: Node = { spec, path: `${parent?.path ?? ''}/${spec.name}`, parent, restartTimes: [], children: [] }
    this.#setUp(node)
    return node
  }

  #setUp(node: Node): void {
    this.setUps.set(node.path, (this.setUps.get(node.path) ?? 0) + 1)
    node.children = node.spec.children.map((spec) => this.#make(spec, node))
  }

  #find(path: string, nodes: readonly Node[]): Node | undefined {
    for (const node of nodes) {
      if (node.path === path) return node
      const found = path.startsWith(`${node.path}/`) ? this.#find(path, node.children) : undefined
      if (found !== undefined) return found
    }
    return undefined
  }
}
