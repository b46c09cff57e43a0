import { execFileSync } from 'node:child_process'
import { existsSync, mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'

const dist = new URL('../../dist/', import.meta.url)

/** The files that the main thread compiles to import the package and run `code`. */
function loadedBy(code: string): URL[] {
  const directory = mkdtempSync(join(tmpdir(), 'walrus-scripts-'))
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }))
  const program = `
    const [directory, loaded] = [${JSON.stringify(directory)}, new Set()]
    const session = new (require('node:inspector').Session)()
    session.connect()
    session.on('Debugger.scriptParsed', ({ params: { url } }) => url.startsWith('file:') && loaded.add(url))
    session.post('Debugger.enable')
    import(${JSON.stringify(new URL('index.js', dist))}).then(async ({ Walrus, ActorSystem }) => {
      ${code}
      console.log(JSON.stringify([...loaded]))
    })`
  const urls: string[] = JSON.parse(execFileSync(process.execPath, ['-e', program], { encoding: 'utf8' }))
  return urls.map((url) => new URL(url))
}

const appendOne = (options: string): string =>
  `await (await (await Walrus.open(directory, ${options})).topic('t', { codec: 'json' })).append(1)`

// A start takes time in proportion to both counts. Before you raise a budget, see CHUNKS and CORE_PARTS in scripts/build/bundle.mjs.
it.each([
  ['importing the package', 4, 530, ''],
  ['starting an actor system', 7, 650, 'await ActorSystem.start()'],
  ['the first append', 10, 1425, appendOne('{}')],
  ['the first inline append', 13, 1600, appendOne("{ writers: 'inline' }")],
])('%s loads at most %i files and %i KB', (_, filesMax, kilobytesMax, code) => {
  const files = loadedBy(code)
  expect(files.length, files.join('\n')).toBeLessThanOrEqual(filesMax)
  expect(files.reduce((bytes, file) => bytes + statSync(file).size, 0) / 1000).toBeLessThanOrEqual(kilobytesMax)
})

it('in a checkout too, the other packages load the bundle of actors', () => {
  const entries = ['cluster/dist/node/run-node.js', 'cluster/dist/shared/destination.js', 'kafka/dist/index.js']
  const imports = entries.map((entry) => `await import('${new URL(`../packages/${entry}`, dist)}')`)
  const modules = loadedBy(imports.join('\n')).flatMap(({ href }) => href.split('/packages/actors/dist/').slice(1))
  expect(modules.filter((module) => !existsSync(new URL(`actors/${module}`, dist)))).toEqual([])
})

it('the parts of core share one copy of each export', async () => {
  const whole = await import(new URL('core/index.bundle.js', dist).href)
  const parts = readdirSync(new URL('core', dist)).sort()
  expect(parts).toEqual(['base', 'client', 'index', 'writer'].map((part) => `${part}.bundle.js`))
  for (const part of parts) {
    const exported = await import(new URL(`core/${part}`, dist).href)
    expect(Object.keys(exported).filter((name) => name in whole && exported[name] !== whole[name])).toEqual([])
  }
})
