import { decodeError, encodeError, WalrusError } from '@walrus-log/core'
import { describe, expect, it } from 'vitest'

const crossed = (error: unknown): Error => decodeError(structuredClone(encodeError(error)))

describe('an error sent between threads', () => {
  it('keeps name, message, stack, code, own fields, and the chain of causes', () => {
    const system = Object.assign(new Error('ENOSPC: no space left'), { code: 'ENOSPC', errno: -28, syscall: 'write' })
    const outer = new WalrusError('DISK_FULL', 'the disk is full; free some', {
      cause: system,
      file: 'a.log',
      position: 8192,
    })
    const error = crossed(new TypeError('outermost', { cause: outer }))
    expect([error.name, error.message]).toEqual(['TypeError', 'outermost'])
    const decoded = error.cause as WalrusError
    expect(decoded).toBeInstanceOf(WalrusError)
    expect(decoded).toMatchObject({
      code: 'DISK_FULL',
      message: outer.message,
      stack: outer.stack,
      file: 'a.log',
      position: 8192,
    })
    expect(decoded.cause).toMatchObject({
      message: 'ENOSPC: no space left',
      code: 'ENOSPC',
      errno: -28,
      syscall: 'write',
      stack: system.stack,
    })
  })

  it('keeps a numeric code', () => {
    expect(crossed(Object.assign(new Error('duplicate key'), { code: 11_000 }))).toMatchObject({ code: 11_000 })
  })

  it('keeps the errors of an AggregateError, even if it contains itself', () => {
    const why = new Error('disk', { cause: new Error('cable') })
    const aggregate = new AggregateError([why, 'text'], 'both failed')
    aggregate.errors.push(aggregate)
    const error = crossed(new Error('outer', { cause: aggregate })).cause as AggregateError
    expect(error).toBeInstanceOf(AggregateError)
    expect(error.errors.map((one) => one.message)).toEqual(['disk', 'text', 'both failed'])
    expect(error.errors[0].cause.message).toBe('cable')
  })

  it('is unchanged by a second transfer', () => {
    const error = new WalrusError('OFFSET_OUT_OF_RANGE', 'offset 9 was asked for; read from 3', {
      first: 3,
      next: 5,
      offset: 9,
    })
    expect(encodeError(crossed(crossed(error)))).toEqual(encodeError(error))
  })

  it('arrives as an Error even if the thrown value was not one', () => {
    expect(crossed('just text')).toMatchObject({ name: 'Error', message: 'just text' })
    expect(crossed(undefined).message).toBe('undefined')
  })

  it('can have a cyclic cause', () => {
    const error = new Error('a')
    error.cause = error
    expect(crossed(error).message).toBe('a')
  })
})
