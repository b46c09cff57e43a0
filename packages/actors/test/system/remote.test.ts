import { describe, expect, test } from 'vitest'
import { proxy, WalrusError, wrapRemote } from '#actors/index.js'
import type { Calculator } from '../workers/actor-calculator.js'
import type { Stack } from '../workers/actor-stack.js'
import { actorUrl, codeOf, startSystem } from './fixture.js'

type CalculatorModule = typeof import('../workers/actor-calculator.js')

async function calculator() {
  const { system } = await startSystem()
  const ref = await system.spawn<CalculatorModule>(actorUrl('calculator'), { args: undefined })
  const wrapped = wrapRemote<Calculator>(system, ref as never)
  return { system, ref, ...wrapped }
}

describe('a remote object', () => {
  test('is used like a local object, except that results are promises', async () => {
    const { remote } = await calculator()
    expect(await remote.add(1, 2)).toBe(3)
    expect(await remote.calls).toBe(1)
    await expect(remote.fail('on purpose')).rejects.toMatchObject({ name: 'RangeError', message: 'on purpose' })
  })

  test('needs an actor system, so wrapRemote() throws if it is given a log', async () => {
    const { ref } = await calculator()
    const log = { spawn: async () => ref, actors: async () => undefined }
    expect(() => wrapRemote(log as never, ref as never)).toThrow(expect.objectContaining({ field: 'spawner' }))
  })

  test('throws its own errors with code, fields and causes', async () => {
    const { remote } = await calculator()
    const error: WalrusError = await remote.refuse().then(
      () => expect.fail('it was not thrown'),
      (thrown: WalrusError) => thrown,
    )
    expect(error).toBeInstanceOf(WalrusError)
    expect(error).toMatchObject({ code: 'SEGMENT_POISONED', file: 'a.log', position: 8 })
    expect(error.stack).toMatch('actor-calculator.js')
    expect(error.cause).toMatchObject({ name: 'TypeError', code: 'ENOSPC', cause: { message: 'nothing left' } })
    const callback = proxy(() => {
      throw Object.assign(new Error('called back'), { code: 'E_MINE' })
    })
    await expect(remote.each([1], callback)).rejects.toMatchObject({ code: 'E_MINE', message: 'called back' })
  })

  test("still accepts proxies and throws this package's errors after another copy of the package is loaded", async () => {
    // This copy is like an installed package: it has its own core, but shares comlink.
    const copy = await import(new URL('../../dist/index.js', import.meta.url).href)
    expect(copy.WalrusError).not.toBe(WalrusError)
    const { remote } = await calculator()
    const seen: number[] = []
    await remote.each(
      [1, 2],
      proxy((n: number) => void seen.push(n)),
    )
    expect(seen).toEqual([1, 2])
    expect(await remote.refuse().catch((thrown: unknown) => thrown)).toBeInstanceOf(WalrusError)
  })

  test('rejects with the original error if a call cannot be sent', async () => {
    const { remote, close } = await calculator()
    close()
    const error = await remote.add(1, 2).catch((thrown: unknown) => thrown)
    expect(error).toBeInstanceOf(WalrusError)
    expect(error).toMatchObject({ code: 'ACTOR_STOPPED' })
  })

  test("runs proxied callbacks in the caller's thread, and can return proxies", async () => {
    const { remote } = await calculator()
    const seen: number[] = []
    await remote.each(
      [1, 2, 3],
      proxy((n: number) => void seen.push(n)),
    )
    expect(seen).toEqual([1, 2, 3])
    const counter = await remote.counter()
    expect(await counter()).toBe(1)
    expect(await counter()).toBe(2)
  })

  test('rejects a callback that is not a proxy, with an error that says which argument it is and how to fix it', async () => {
    const { remote } = await calculator()
    const refused = (call: Promise<unknown>) => call.catch((error: WalrusError) => error)
    const callback = async () => {}
    expect(await refused(remote.each([1], callback))).toMatchObject({
      code: 'INVALID_ARGUMENT',
      field: 'args[1]',
      message: expect.stringMatching(/argument 2 of each\(\) .* wrap .* in proxy\(\)/),
    })
    expect(await refused(remote.each([callback] as never, proxy(callback)))).toMatchObject({
      field: 'args[0][0]',
      message: expect.stringMatching(/argument 1 of each\(\) has a value at \[0\] .* wrapped in proxy\(\)/),
    })
  })

  test('may be a class, whose instances stay in its thread', async () => {
    const { system } = await startSystem()
    const url = actorUrl('stack')
    const ref = await system.spawn<typeof import('../workers/actor-stack.js')>(url, { args: undefined })
    const { remote } = wrapRemote<typeof Stack>(system, ref as never)
    const stack = await new remote(1, 2)
    const other = await new remote(1)
    expect(await stack.push(3)).toBe(3)
    expect(await other.push(3)).toBe(2)
    await expect(new remote()).rejects.toMatchObject({ name: 'RangeError', message: 'nothing to begin with' })
  })

  test('rejects calls on proxies created before a restart, and keeps working', async () => {
    const { remote } = await calculator()
    const before = await remote.counter()
    expect(await before()).toBe(1)
    expect(await codeOf(remote.leave())).toBe('ACTOR_FAILED')
    while ((await codeOf(remote.add(1, 1))) !== 'no error but 2') await new Promise((resolve) => setImmediate(resolve))
    const counter = await remote.counter()
    expect(await codeOf(before())).toBe('ACTOR_STOPPED')
    expect(await counter()).toBe(1)
    expect(await remote.calls).toBe(1)
  })

  test('rejects pending calls when its actor is killed', async () => {
    const { system, ref, remote } = await calculator()
    const call = codeOf(remote.never())
    await remote.add(1, 1)
    await system.kill(ref)
    expect(await call).toBe('ACTOR_STOPPED')
    expect(await codeOf(remote.add(1, 2))).toMatch(/^ACTOR_/)
  })

  test('rejects calls after close()', async () => {
    const { remote, close } = await calculator()
    expect(await remote.add(1, 2)).toBe(3)
    close()
    expect(await codeOf(remote.add(1, 2))).toBe('ACTOR_STOPPED')
  })

  test('rejects arguments that cannot be sent', async () => {
    const { remote } = await calculator()
    expect(await codeOf(remote.each([1], (() => {}) as never))).toBe('INVALID_ARGUMENT')
  })
})
