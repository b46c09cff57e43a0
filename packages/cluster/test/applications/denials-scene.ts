import type { Walrus } from '@walrus-log/actors'
import { expect } from 'vitest'
import type { Credentials, Rights } from '#cluster/security/access.js'
import { NO_RIGHTS } from '#cluster/security/rights.js'
import { caKeyOf } from '#cluster/security/secret.js'
import { makeToken } from '#cluster/security/token.js'
import { tokenKeysOf } from '#cluster/security/token-entries.js'
import { randomBytes } from '../../../core/test/support/random.js'
import { seedsOf } from '../programs/programs.js'
import { World } from '../world/world.js'
import { SimulatedProcess, withProcesses } from './simulated-process.js'

/** Long enough that the story fails if a call retries until its timeout. */
const TIMEOUT_MS = 3_600_000
const AT_ONCE_MS = 1000

/** A secured cluster, its operator, and an application whose token is in a file. */
export class Scene {
  readonly world = new World(1)
  readonly #secret = this.world.useSecret()

  get #operator() {
    return this.world.at(this.world.serving[0])
  }

  /** Creates a token, and also writes it to `/<file>`. */
  async createToken(name: string, rights: Partial<Rights>, file = name): Promise<string> {
    const random = (count: number) => randomBytes(this.world.random, count)
    const token = makeToken(name, caKeyOf(this.#secret), random)
    const keys = tokenKeysOf(token)
    const wanted = { rights: { ...NO_RIGHTS, ...rights }, keys, lifetimeMs: null, isAgain: false }
    await this.world.settled('the token is created', this.#operator.createToken(name, wanted))
    this.world.files.set(`/${file}`, token)
    return token
  }

  async grant(name: string, rights: Partial<Rights>): Promise<void> {
    await this.world.settled('it is granted', this.#operator.grantRights(name, { ...NO_RIGHTS, ...rights }))
  }

  async revoke(name: string): Promise<void> {
    await this.world.settled('it is revoked', this.#operator.revokeToken(name, false))
  }

  /** Starts a client process. The returned function runs a step in it, and advances time until the step is done. */
  client(credentials: Credentials = this.world.credentials, seeds = seedsOf(this.world)) {
    const { world } = this
    const process = new SimulatedProcess({ world, seeds, timeoutMs: TIMEOUT_MS, wakeMs: () => 0.1, credentials })
    return <Result>(step: (walrus: Walrus) => Promise<Result>): Promise<Result> =>
      world.settled('the step is done', process.run(step))
  }

  async application(name: string, rights: Partial<Rights>) {
    await this.createToken(name, rights)
    return this.client({ tokenFile: `/${name}` })
  }

  /** Awaits `work`, and asserts that it takes less than `AT_ONCE_MS` of virtual time. */
  async atOnce<Result>(work: Promise<Result>): Promise<Result> {
    const { clock } = this.world
    const sinceMs = clock.nowMs()
    const result = await work
    expect(clock.nowMs() - sinceMs).toBeLessThan(AT_ONCE_MS)
    return result
  }
}

export const story = (nodes: number, run: (scene: Scene) => Promise<void>) => (): Promise<void> =>
  withProcesses(async () => {
    const scene = new Scene()
    await scene.world.grow(nodes)
    await run(scene)
  })

/** Resolves to the error, or to 'done'. */
export const endOf = (work: Promise<unknown>): Promise<unknown> =>
  work.then(
    () => 'done',
    (error) => error,
  )

export const forbidden = (flags: string) => ({
  code: 'FORBIDDEN',
  message: expect.stringContaining(`walrus token grant app ${flags}`),
})
