/**
 * Runs the `js` blocks of the README and of each guide. A page's blocks form one module, which must exit on its own with code 0 and an
 * empty stderr. A block that begins with `// NAME.js` becomes a separate file next to that module. If it is a `node:test` file named
 * `NAME.test.js`, the module imports it last. A line `console.log(x) // text` must print that text exactly once.
 */
import { execFile } from 'node:child_process'
import { mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, it, onTestFinished } from 'vitest'
import { NodeProcesses, until } from '../../packages/cluster/test/nodes/node-processes.js'
import { reservePort } from '../../packages/cluster/test/support/ports.js'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import { type TestStore, testStore } from '../../packages/store/test/support/s3-server.js'
import { root } from '../prepare.mjs'

const MAIN = 'page.mjs'
const NODE_COUNT = 3
const NODE_ADDRESS = /127\.0\.0\.1:808([1-3])\b/g
/** Kafka's port, or that of the metrics. No page uses both. */
const LISTENER_PORT = /\b(9092|9464)\b/g
const CODE_BLOCK = /^```js\n(.*?)^```$/gms
const PRINT_WITH_COMMENT = /console\.log\((.*?\).*?) \/\/ (.*)$/gm
const TAGGED_LINE = /^(print#\d+) (.*)$/gm

/** This guide has shell commands instead of code. packages/command/test/on-call.test.ts runs them. */
const COMMANDS_GUIDE = 'not-handled.md'
/** This guide's code is a server. examples/pipeline/example.test.ts runs it. */
const SERVER_GUIDE = 'pipeline.md'

const guides = readdirSync(join(root, 'docs/guide')).filter(
  (name) => name.endsWith('.md') && name !== COMMANDS_GUIDE && name !== SERVER_GUIDE,
)

it.each(['README.md', ...guides.map((name) => `docs/guide/${name}`)])(
  'the code in %s prints the output shown in its comments',
  async (page) => {
    const source = readFileSync(join(root, page), 'utf8').replace(LISTENER_PORT, String(await reservePort()))
    const { text, expected } = tagPrints(source)
    const files = filesOf(text)
    expect(expected, 'the page has prints to check').not.toEqual({})
    const addresses = page === 'docs/guide/cluster.md' ? await startCluster() : []
    const store = page === 'docs/guide/object-store.md' ? await testStore() : undefined
    for (const [name, code] of files) files.set(name, withStore(withAddresses(code, addresses), store))

    const { stdout, stderr } = await run(files, store)
    const printed: Record<string, string[]> = {}
    for (const [, tag, output] of stdout.matchAll(TAGGED_LINE)) printed[tag] = [...(printed[tag] ?? []), output]
    expect({ printed, stderr }).toEqual({ printed: expected, stderr: '' })
  },
)

it("a guide's code is not run if it could connect to a node outside the test", () => {
  const own = ['127.0.0.1:40001', '127.0.0.1:40002', '127.0.0.1:40003']
  expect(withAddresses("Cluster.connect(['127.0.0.1:8083'])", own)).toBe("Cluster.connect(['127.0.0.1:40003'])")
  expect(() => withAddresses("Cluster.connect(['localhost:8081'])", own)).toThrow('not run')
  expect(() => withAddresses("Cluster.connect(['127.0.0.1:8081'])", [])).toThrow('not run')
  expect(() => withAddresses('Cluster.connect(addresses)', [])).toThrow('not run')
  expect(() => withAddresses('Cluster.join({ nodeId: 4 })', own)).toThrow('not run')
})

it("a guide's code is not run if it could connect to an object store outside the test", () => {
  expect(() => withStore("Walrus.open('s3://bucket/shop')", undefined)).toThrow('not run')
})

/** Adds a unique tag to each `console.log` that has an expected-output comment, so that the order of output across threads does not matter. */
function tagPrints(page: string): { text: string; expected: Record<string, string[]> } {
  const expected: Record<string, string[]> = {}
  const text = page.replace(CODE_BLOCK, (block) =>
    block.replace(PRINT_WITH_COMMENT, (_, rest: string, comment: string) => {
      const tag = `print#${Object.keys(expected).length + 1}`
      expected[tag] = [comment]
      return `console.log('${tag}', ${rest}`
    }),
  )
  return { text, expected }
}

function filesOf(page: string): Map<string, string> {
  const files = new Map<string, string>()
  for (const [, block] of page.matchAll(CODE_BLOCK)) {
    const name = /^\/\/ ([\w.-]+\.m?js)\n/.exec(block)?.[1] ?? MAIN
    files.set(name, (files.get(name) ?? '') + block)
  }
  for (const name of [...files.keys()].filter((name) => name.endsWith('.test.js')))
    files.set(MAIN, `${files.get(MAIN) ?? ''}await import('./${name}')\n`)
  return files
}

async function startCluster(): Promise<string[]> {
  const nodes = new NodeProcesses()
  await nodes.startAll(NODE_COUNT)
  for (const id of nodes.places.keys())
    await until(`node ${id} knows all nodes`, async () => (await nodes.status(id)).nodes.length === NODE_COUNT)
  return nodes.addresses()
}

/** Swaps in the test's node addresses. Throws if the code could still reach a developer's own cluster, or bind fixed ports with `Cluster.join`. */
function withAddresses(code: string, addresses: string[]): string {
  const replaced = code.replace(NODE_ADDRESS, (address, id: string) => addresses[Number(id) - 1] ?? address)
  const forbidden = addresses.length === 0 ? /\b808[1-3]\b|Cluster\.(join|connect)\(/ : /\b808[1-3]\b|Cluster\.join\(/
  const found = forbidden.exec(replaced)
  if (found !== null) throw new Error(`the page was not run, because '${found[0]}' could reach a node outside the test`)
  return replaced
}

/** Swaps in the test's store URL. Throws if the code needs a store and the test has none, because an s3:// URL would then go to AWS. */
function withStore(code: string, store: TestStore | undefined): string {
  if (store !== undefined) return code.replaceAll('s3://bucket/shop', store.options.url)
  if (code.includes('s3://')) throw new Error('the page was not run, because it could reach a store outside the test')
  return code
}

/** Runs the page in an empty project that has `walrus-log`, KafkaJS, prom-client, Zod and OpenTelemetry installed. Rejects unless it exits with 0. */
function run(files: Map<string, string>, store?: TestStore): Promise<{ stdout: string; stderr: string }> {
  const cwd = temporaryDirectory()
  mkdirSync(join(cwd, 'node_modules'))
  symlinkSync(root, join(cwd, 'node_modules/walrus-log'), 'junction')
  for (const name of ['kafkajs', 'prom-client', 'zod'])
    symlinkSync(join(root, 'node_modules', name), join(cwd, 'node_modules', name), 'junction')
  symlinkSync(
    join(root, 'packages/actors/node_modules/@opentelemetry'),
    join(cwd, 'node_modules/@opentelemetry'),
    'junction',
  )
  writeFileSync(join(cwd, 'package.json'), '{ "type": "module" }')
  for (const [name, code] of files) writeFileSync(join(cwd, name), code)
  const env = {
    ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('AWS_'))),
    FORCE_COLOR: '0',
    AWS_EC2_METADATA_DISABLED: 'true',
    AWS_ENDPOINT_URL: store?.endpoint,
    AWS_REGION: store?.region,
    AWS_ACCESS_KEY_ID: store?.credentials.accessKeyId,
    AWS_SECRET_ACCESS_KEY: store?.credentials.secretAccessKey,
  }
  const hasKafkaJs = [...files.values()].some((code) => code.includes("from 'kafkajs'"))
  // KafkaJS gives `setTimeout` a negative delay, of which Node warns.
  const flags = hasKafkaJs ? ['--disable-warning=TimeoutNegativeWarning'] : []
  const running = promisify(execFile)(process.execPath, [...flags, MAIN], { cwd, env })
  onTestFinished(() => void running.child.kill('SIGKILL'))
  return running
}
