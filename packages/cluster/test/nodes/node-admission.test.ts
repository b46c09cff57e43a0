import { beforeEach, describe, expect, it } from 'vitest'
import { Catalog, type NodeEntry, nodeKey } from '#cluster/metadata/catalog.js'
import { Registers } from '#cluster/metadata/registers.js'
import { type Hello, PROTOCOL_VERSION } from '#cluster/net/wire/messages.js'
import { refusalOf } from '#cluster/node/membership/node-admission.js'

const own = { node: 1, disk: 'one', cluster: 'c', isFounder: true, generation: 1, places: {}, excluded: '' }
const at = { host: '127.0.0.1', port: 6002 }
const hello: Hello = { version: PROTOCOL_VERSION, node: 2, generation: 5, disk: 'two', cluster: 'c', at }
const entry = { ...at, disk: 'two', generation: 5 } as NodeEntry

describe('refusalOf', () => {
  let registers: Registers
  let catalog: Catalog
  const set = (value: NodeEntry | null): void => {
    registers.apply({ set: [[nodeKey(2), value]] })
    catalog.update([nodeKey(2)])
  }
  beforeEach(() => {
    registers = new Registers()
    catalog = new Catalog(registers)
  })

  it('admits a new node, a known node, and a node that has restarted at another address', () => {
    expect(refusalOf(hello, own, catalog)).toBeUndefined()
    set(entry)
    expect(refusalOf(hello, own, catalog)).toBeUndefined()
    expect(refusalOf({ ...hello, generation: 6, at: { ...at, port: 7002 } }, own, catalog)).toBeUndefined()
  })

  it.each([
    ['was removed', () => set(null), hello],
    ['has another disk', () => set(entry), { ...hello, disk: 'three' }],
    ['was started from another copy', () => set({ ...entry, generation: 6 }), hello],
    // The original and the copy have each been started once since the directory was copied.
    ['was started from another copy', () => set(entry), { ...hello, at: { ...at, port: 7002 } }],
  ])('permanently refuses a node that %s', (reason, change, greeting) => {
    set(entry)
    change()
    expect(refusalOf(greeting, own, catalog)).toEqual({ reason: expect.stringContaining(reason), isFinal: true })
  })

  it('temporarily refuses a node from another cluster', () => {
    const reason = expect.stringContaining('belongs to another cluster')
    expect(refusalOf({ ...hello, cluster: 'd' }, own, catalog)).toEqual({
      reason,
      isFinal: false,
      isOtherCluster: true,
    })
  })
})
