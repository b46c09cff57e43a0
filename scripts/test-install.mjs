// Installs the package from the last commit into an empty temporary folder, as `npm install git+URL` does, and exercises it there.

import { execFileSync, spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, readdirSync, readFileSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { root } from './prepare.mjs'

const app = realpathSync(mkdtempSync(join(tmpdir(), 'walrus-install-')))
/** @param {string} command @param {string[]} commandArguments */
const run = (command, ...commandArguments) =>
  execFileSync(command, commandArguments, { cwd: app, stdio: ['ignore', 'pipe', 'inherit'], encoding: 'utf8' })
/** @param {string} found @param {string} wanted */
const expect = (found, wanted) => {
  if (found !== wanted) throw new Error(`the output must be ${JSON.stringify(wanted)}; got ${JSON.stringify(found)}`)
}

try {
  // npm 12 installs from Git only with --allow-git. Older versions ignore the option.
  run('npm', 'install', '--prefix', app, '--allow-git=root', '--loglevel=error', `git+${pathToFileURL(root).href}`)
  const readme = readFileSync(join(app, 'node_modules/walrus-log/README.md'), 'utf8')
  const [tally, hello] = [...readme.matchAll(/^```js\n(.*?)^```/gms)].map(([, code]) => code)
  writeFileSync(join(app, 'tally.mjs'), tally)
  writeFileSync(join(app, 'hello.mjs'), hello)
  expect(run(process.execPath, 'hello.mjs'), "sent to ada\n{ to: 'LAX' }\n2\n")
  rmSync(join(app, 'data'), { recursive: true })

  writeFileSync(join(app, 'trips.ndjson'), '{"from":"SFO"}\n')
  run('npx', 'walrus', 'ingest', 'trips.ndjson')
  const program = `ingest({ files: ['trips.ndjson'] }).then(async () => {
    const log = await Walrus.open()
    for await (const batch of (await log.topic('trips')).read()) for (const { value } of batch) console.log(value.from)
    await log.close()
  })`
  const imports = "import { ingest, Walrus } from 'walrus-log'"
  expect(run(process.execPath, '--input-type=module', '-e', `${imports}; ${program}`), 'SFO\nSFO\n')
  const requires = "const { ingest, Walrus } = require('walrus-log')"
  expect(run(process.execPath, '-e', `${requires}; ${program}`), 'SFO\nSFO\nSFO\n')

  const example = 'parallel-scan'
  cpSync(join(app, 'node_modules/walrus-log/examples', example), join(app, example), { recursive: true })
  const late = ['ATL', 'DEN', 'ORD', 'SEA'].map(
    (origin, n) => `${origin}: ${n === 3 ? 44_000 : 42_000} flights were late\n`,
  )
  expect(run(process.execPath, join(example, 'main.js')), late.join(''))

  run('npm', 'pack', '--ignore-scripts', '--loglevel=error', './node_modules/walrus-log')
  const tarball = readdirSync(app).find((name) => name.endsWith('.tgz')) ?? ''
  const { stderr } = spawnSync('npm', ['install', '--loglevel=notice', `./${tarball}`], { cwd: app, encoding: 'utf8' })
  expect(stderr, '')
} finally {
  rmSync(app, { recursive: true, force: true })
}
