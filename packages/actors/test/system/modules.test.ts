import { createRequire } from 'node:module'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { describe, expect, test } from 'vitest'
import { type ActorRef, type ActorSystem, WalrusError } from '#actors/index.js'
import { startSystem, type Tally } from './fixture.js'
import { program, run } from './program.js'

const TALLY_TS = `
import { defineActor, isActorRef } from 'walrus-log'
import { zero } from './zero.ts'

interface Tally { add(n: number): void; total(): number; isRef(value: unknown): boolean }
export default defineActor<Tally, { start: number }>(({ args, self, spawn, walrus, timers }) => {
  let n: number = args.start + zero
  return { add(by) { n += by }, total: () => n, isRef: (value) => isActorRef(value) }
})
`
const ZERO_TS = `export const zero: number = 0 as number\n`

/** Spawns the actor and returns its total. Both placements are tested, because a shared thread also loads other actors' modules. */
async function total(system: ActorSystem, url: URL, placement: 'pinned' | 'shared' = 'pinned'): Promise<number> {
  const spawned = await system.spawn(url as never, { placement, args: { start: 40 } } as never)
  const tally = spawned as unknown as ActorRef<Tally & { isRef(value: unknown): boolean }>
  tally.tell.add(2)
  // The thread has loaded only one copy of this package.
  expect(await tally.ask.isRef(tally)).toBe(true)
  return tally.ask.total()
}

describe('an actor module', () => {
  test('can be written in TypeScript, and named by its .ts or .js extension', async () => {
    const url = program({ 'tally.actor.ts': TALLY_TS, 'zero.ts': ZERO_TS })
    const { system } = await startSystem()
    expect(await total(system, url('tally.actor.ts'))).toBe(42)
    expect(await total(system, url('tally.actor.js'), 'shared')).toBe(42)
    expect(await total(system, url('tally.actor.js'), 'shared')).toBe(42)
  })

  test('can import other modules in every way that TypeScript allows', async () => {
    const url = program({
      'tsconfig.json': '{ /* a comment */ "compilerOptions": { "paths": { "~/*": ["./*"] } } }',
      'tally.actor.ts': TALLY_TS.replace('./zero.ts', './first.js'),
      'first.ts': "export { zero } from './second'",
      'second.ts': "export { zero } from '.'",
      'index.ts': "export { zero } from '~/third'",
      'package.json': '{ "type": "module", "imports": { "#*": "./*.js" } }',
      'third.tsx':
        "import data from './data.json'\nimport { zero as z } from '#zero'\nexport const zero: number = z + data.none",
      'data.json': '{ "none": 0 }',
      'zero.ts':
        'enum Numbers { Zero }\nexport const zero: number = Numbers.Zero + require("node:path").relative(__dirname, __dirname).length',
    })
    const { system } = await startSystem()
    expect(await total(system, url('tally.actor.ts'))).toBe(42)
  })

  const MAIN_TS = `
    import { ActorSystem } from 'walrus-log'
    const system: ActorSystem = await ActorSystem.start({ sharedThreadsMax: 1 })
    for (const name of ['./tally.actor.ts', './tally.actor.js'] as const) {
      for (const placement of ['pinned', 'shared'] as const) {
        const tally = await system.spawn<typeof import('./tally.actor.js')>(
          new URL(name, import.meta.url), { placement, args: { start: 40 } })
        tally.tell.add(2)
        console.log(await tally.ask.total())
      }
    }
    await system.close()
  `
  test('loads under tsx', () => {
    const url = program({ 'tally.actor.ts': TALLY_TS, 'zero.ts': ZERO_TS, 'main.ts': MAIN_TS })
    const tsx = pathToFileURL(createRequire(import.meta.url).resolve('tsx')).href
    expect(run(['--import', tsx], url('main.ts'))).toEqual(['42\n42\n42\n42', expect.not.stringMatching('Error')])
  })

  test.each(['module', 'commonjs'])(
    'under tsx resolves its imports as the main thread does, in a package of type %s',
    (type) => {
      const url = program({
        'package.json': JSON.stringify({ type, imports: { '#lib/*': './lib/*.js' } }),
        'tsconfig.json': '{ "compilerOptions": { "paths": { "zod": ["./lib/value.ts"] } } }',
        'lib/value.ts': "export const value: string = 'source'",
        'lib/value.js': "throw new Error('a stale build')",
        'lib/view.tsx': "export const value: string = 'view'",
        'data.json': '{ "value": "json" }',
        'seen.actor.js': "throw new Error('a stale build')",
        'seen.actor.ts': `
        import { defineActor, isActorRef } from 'walrus-log'
        import { value as byPaths } from 'zod'
        import { value as byImports } from '#lib/view'
        import { value as byJs } from './lib/value.js'
        import data from './data.json'
        export default defineActor(({ self }) => ({ seen: () => [byPaths, byImports, byJs, data.value, isActorRef(self)].join() }))
      `,
        'main.ts': `
        import { ActorSystem } from 'walrus-log'
        ActorSystem.start().then(async (system) => {
          console.log(await (await system.spawn(new URL('./seen.actor.js', import.meta.url))).ask.seen())
          await system.close()
        })
      `,
      })
      const tsx = pathToFileURL(createRequire(import.meta.url).resolve('tsx')).href
      expect(run(['--import', tsx], url('main.ts'))).toEqual([
        'source,view,source,json,true',
        expect.not.stringMatching('Error'),
      ])
    },
  )

  test('is compiled with the tool that the process preloaded, even if that tool installs no loader hooks in worker threads', () => {
    // Use tsx's copy of esbuild, which installs no hooks.
    const tsx = createRequire(import.meta.url).resolve('tsx/package.json')
    const esbuild = pathToFileURL(createRequire(tsx).resolve('esbuild')).href
    const main = MAIN_TS.replace(': ActorSystem', '')
      .replace("<typeof import('./tally.actor.js')>", '')
      .replaceAll(' as const', '')
    const url = program({ 'tally.actor.ts': TALLY_TS, 'zero.ts': ZERO_TS, 'main.js': main })
    expect(run(['--import', esbuild], url('main.js'))).toEqual(['42\n42\n42\n42', expect.not.stringMatching('Error')])
  })

  const stripsTypes = Boolean((process.features as { typescript?: unknown }).typescript)
  test.runIf(stripsTypes)("loads with Node's type stripping, which reports any unsupported syntax", () => {
    const url = program({
      'tally.actor.ts': TALLY_TS,
      'zero.ts': ZERO_TS,
      'main.ts': MAIN_TS,
      'color.actor.ts': `
        import { defineActor } from 'walrus-log'
        enum Color { Red = 1 }
        export default defineActor<{ color(): number }>(() => ({ color: () => Color.Red }))
      `,
      'color.ts': `
        import { ActorSystem, type WalrusError } from 'walrus-log'
        const system: ActorSystem = await ActorSystem.start()
        await system.spawn<typeof import('./color.actor.ts')>(new URL('./color.actor.ts', import.meta.url))
          .catch(({ code, message }: WalrusError) => console.log(code, message))
        await system.close()
      `,
    })
    expect(run([], url('main.ts'))).toEqual(['42\n42\n42\n42', expect.not.stringMatching('Error')])
    const [stdout] = run([], url('color.ts'))
    expect(stdout).toMatch(/SPAWN_FAILED .*color\.actor\.ts: Node only strips its types: .*enum/)
  })

  test('can be a module that was compiled to CommonJS', async () => {
    const url = program({
      'tally.actor.cjs': `
        Object.defineProperty(exports, '__esModule', { value: true })
        const { defineActor, isActorRef } = require('walrus-log')
        exports.default = defineActor(({ args }) => {
          let n = args.start
          return { add(by) { n += by }, total: () => n, isRef: (value) => isActorRef(value) }
        })
      `,
    })
    const { system } = await startSystem()
    expect(await total(system, url('tally.actor.cjs'))).toBe(42)
  })

  test('causes an error that names the file if it cannot be loaded or started', async () => {
    const url = program({
      'syntax.js': 'export default defineActor((}',
      'throws.js': 'throw new RangeError("at load")',
      'imports.js': 'import "./nowhere.js"',
      'none.js': 'export const actor = 1',
      'wrong.js': 'export default class Tally {}',
      'set-up.js': `import { defineActor } from 'walrus-log'
        export default defineActor(() => { throw new RangeError('in setUp') })`,
      'starts.js': `import { defineActor } from 'walrus-log'
        export default defineActor(() => ({ async onStart() { throw new RangeError('in onStart') } }))`,
    })
    const { system } = await startSystem({ sharedThreadsMax: 1 })
    for (const [name, cause] of [
      ['missing.js', /Cannot find module/],
      ['syntax.js', /.*/],
      ['throws.js', /at load/],
      ['imports.js', /nowhere\.js/],
      ['none.js', undefined],
      ['wrong.js', undefined],
      ['set-up.js', /in setUp/],
      ['starts.js', /in onStart/],
    ] as const) {
      const error: WalrusError = await system.spawn(url(name) as never, { placement: 'shared' } as never).then(
        () => expect.fail(`${name} was spawned`),
        (thrown) => thrown,
      )
      expect(error).toBeInstanceOf(WalrusError)
      expect([name, error.code]).toEqual([name, 'SPAWN_FAILED'])
      expect(error.message).toContain(name)
      expect(error.file).toContain(name)
      if (cause !== undefined) expect((error.cause as Error).message).toMatch(cause)
    }
    // An actor that failed to start ends one turn after the failure is reported.
    while ((await system.inspect()).actors.some(({ state }) => state === 'stopping'));
    expect((await system.inspect()).actors).toEqual([])
  })
})

test.for([
  ['old.cjs', 'new.mjs'],
  ['new.mjs', 'old.cjs'],
])('%s and %s start together in one thread, beside a module that never finishes loading', (names) => {
  const actor = 'defineActor(() => ({ one: () => one }))'
  const file = program({
    'one.mjs': 'export const one = 1',
    'old.cjs': `const { defineActor } = require('walrus-log'), { one } = require('./one.mjs')\nmodule.exports = ${actor}`,
    'new.mjs': `import { defineActor } from 'walrus-log'\nimport { one } from './one.mjs'\nexport default ${actor}`,
    'slow.mjs': 'await new Promise(() => {})',
    'main.js': `import { ActorSystem } from 'walrus-log'
      const system = await ActorSystem.start()
      const spawn = (name) => system.spawn(new URL(name, import.meta.url), { bulkhead: 'all' })
      void spawn('slow.mjs')
      const refs = await Promise.all(process.argv.slice(2).map(spawn))
      console.log(String(await Promise.all(refs.map((ref) => ref.ask.one()))))
      process.exit()`,
  })
  expect(run([], file('main.js'), names)).toEqual(['1,1', ''])
})

test.for(['.js', '.mjs'])('a TypeScript URL leads to the %s file that a bundler has made of it', (ending) => {
  const url = program({
    'src/main.ts': `
      import { Walrus } from 'walrus-log'
      await using walrus = await Walrus.open('data')
      const queue = await walrus.queue('jobs')
      queue.work(new URL('./jobs/double.ts', import.meta.url))
      console.log(await queue.result((await queue.add(21)).id))`,
    'src/jobs/double.ts': 'export default (input: number): number => 2 * input',
  })
  const { buildSync } = createRequire(createRequire(import.meta.url).resolve('tsx/package.json'))('esbuild')
  buildSync({
    absWorkingDir: fileURLToPath(url('.')),
    entryPoints: ['src/main.ts', 'src/jobs/double.ts'],
    bundle: true,
    platform: 'node',
    format: 'esm',
    external: ['walrus-log'],
    outdir: 'out',
    outExtension: { '.js': ending },
  })
  expect(run([], url(`out/main${ending}`))).toEqual(['42', ''])
})
