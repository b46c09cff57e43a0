// Runs the steps and commands of docs/operating/security.md and secrets.md on real nodes.

import { execFile, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import fs from 'node:fs'
import { get } from 'node:https'
import { connect } from 'node:net'
import path from 'node:path'
import { text } from 'node:stream/consumers'
import { promisify } from 'node:util'
import { expect, it, onTestFinished } from 'vitest'
import { NodeProcesses } from '../../cluster/test/nodes/node-processes.js'
import { reservePort } from '../../cluster/test/support/ports.js'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { frame } from '../../cluster/test/support/text-connection.js'
import { type CommandResult, walrus } from './support/walrus-command.js'

const hasOpenssl = spawnSync('openssl', ['version']).status === 0
/** Poll slowly, because nodes reread their secret only every 10 s. */
const SLOWLY = { interval: 500 }

const denied = (message: RegExp): CommandResult => ({ code: 4, stdout: '', stderr: expect.stringMatching(message) })

function succeeded({ code, stdout, stderr }: CommandResult): string {
  expect(code, stderr).toBe(0)
  return stdout
}

/** Starts one node with a new secret. In the lines passed to `run`, `@name` stands for a file in the test's directory. */
async function secured(...flags: string[]) {
  const dir = temporaryDirectory()
  const file = (name: string): string => path.join(dir, name)
  const wordsOf = (line: string): string[] =>
    line.split(' ').map((word) => word.replace(/^@(.*)/, (_, name) => file(name)))
  const local = (line: string): Promise<CommandResult> => walrus(wordsOf(line))
  succeeded(await local('secret create @secret'))
  const nodes = new NodeProcesses()
  const httpPort = await reservePort()
  await nodes.start(1, { flags: ['--secret-file', file('secret'), '--http-port', String(httpPort), ...flags] })
  const [address] = nodes.addresses()
  const run = (line: string, input?: string) => walrus([...wordsOf(line), '--cluster', address], input)
  const admin = async (line: string): Promise<string> => succeeded(await run(`${line} --secret-file @secret`))
  const save = async (name: string, line: string): Promise<string> => {
    const token = await admin(`token create ${line}`)
    fs.writeFileSync(file(name), token)
    return token.trim()
  }
  /** Scrapes the metrics as deploy/prometheus.yaml does. */
  const scrape = async (ca: string, token: string): Promise<string> => {
    const headers = { authorization: `Bearer ${token}` }
    const options = { host: '127.0.0.1', port: httpPort, path: '/metrics', servername: 'localhost', agent: false }
    const [response] = await once(get({ ...options, ca, headers }), 'response')
    return text(response)
  }
  const ca = async (): Promise<string> => succeeded(await local('secret ca @secret'))
  return { nodes, address, file, local, run, admin, save, scrape, ca }
}

it("an unchanged application connects with a token from its environment, and gets only that token's rights", async () => {
  const { nodes, address, file, admin, save } = await secured()
  await admin('register orders-eu')
  await admin('put orders-eu hello')
  const token = await save('billing.token', 'billing --consume orders* --group billing*')
  expect(fs.readFileSync(file('billing.token'), 'utf8')).toMatch(/^wtk1\.billing\.\S+\n$/)
  const application = `
    import { Cluster } from ${JSON.stringify(new URL('../../../dist/index.js', import.meta.url))}
    const walrus = await Cluster.connect([${JSON.stringify(address)}])
    const orders = await walrus.topic('orders-eu')
    const consumer = orders.consumer('billing-1')
    for (const { value } of await consumer.read({ wait: true })) console.log(value)
    await consumer.commit()
    await orders.producer().append('x').catch(({ code }) => console.log(code))
    await walrus.close()`
  fs.writeFileSync(file('billing.mjs'), application)
  const env = { ...process.env, WALRUS_TOKEN_FILE: file('billing.token') }
  const { stdout } = await promisify(execFile)(process.execPath, [file('billing.mjs')], { env })
  expect(stdout).toBe('hello\nFORBIDDEN\n')
  expect(JSON.stringify(await nodes.stop(1))).not.toContain(token.slice(-20))
})

it('every kind of command accepts a token, and exits with 4 when it is denied', async () => {
  const { address, file, local, run, admin, save } = await secured()
  await save('none', 'none')
  await save('all', 'all --admin * --group * --operate')
  fs.writeFileSync(file('rows.ndjson'), '{"a":1}\n{"a":2}\n')
  succeeded(await local('secret create @other'))
  const lines = [
    'register t',
    'put t x',
    'get t',
    'cluster status',
    'cluster wait',
    'cluster rebalance --wait 600',
    'ingest @rows.ndjson --producers 1 --partitions 1',
    'backup @copy',
  ]
  for (const line of lines) {
    expect(await run(line), line).toEqual(denied(/UNAUTHENTICATED(?!.*send AUTH).*--token-file/))
    expect(await run(`${line} --token-file @none`), line).toEqual(
      denied(/FORBIDDEN.*walrus token grant none --.* --cluster \S+ --secret-file PATH/),
    )
    succeeded(await run(`${line} --token-file @all`))
  }
  await admin('delete rows')
  succeeded(await run('restore rows --dir @copy --token-file @all'))
  expect(succeeded(await run('read rows --values --token-file @all'))).toBe('{"a":1}\n{"a":2}\n')
  expect(await run('repl --token-file @all', 'PUT t y\nGET t')).toEqual({ code: 0, stdout: 'OK\nOK y\n', stderr: '' })
  expect(await run('repl --token-file @none', 'PUT t y')).toMatchObject({ code: 4 })
  const several = `--cluster 127.0.0.1:${await reservePort()},${address}`
  for (const line of ['metrics', 'cluster wait', 'topics']) {
    expect(await local(`${line} ${several}`), line).toEqual(denied(/UNAUTHENTICATED/))
    if (line !== 'topics')
      expect(await local(`${line} ${several} --secret-file @other`)).toEqual(denied(/UNTRUSTED_NODE/))
  }
  expect(await run('topics --secret-file @other')).toEqual(denied(/UNTRUSTED_NODE/))
})

it('tokens are listed, extended, replaced and revoked', async () => {
  const { run, admin, save, file } = await secured()
  const old = await save('old', 'shop --ask carts --expires 90d')
  expect(await run('token create shop --secret-file @secret')).toMatchObject({ code: 2, stdout: '' })
  await admin('token grant shop --produce t')
  const again = await run('token create shop --again --secret-file @secret')
  expect(again.stderr).toMatch(/this one never expires/)
  fs.writeFileSync(file('new'), again.stdout)
  expect(await admin('token create robot.example.com --certificate')).toBe('')
  await admin('token grant robot.example.com --monitor')
  const listed = await admin('token list --json')
  expect(JSON.parse(listed).names).toMatchObject([
    { name: 'robot.example.com', rights: { monitor: true }, tokens: [] },
    {
      name: 'shop',
      rights: { produce: ['carts.inbox', 't'], consume: ['carts.answers'] },
      tokens: [{ expiresAt: expect.any(Number) }, { expiresAt: null }],
    },
  ])
  expect(listed).not.toContain(old.slice(-20))
  expect(await admin('token list')).toMatch(
    /shop .* never .* --produce carts.inbox --produce t --consume carts.answers/,
  )
  succeeded(await run('register t --token-file @old'))
  await admin('token revoke shop --older')
  expect(await run('put t x --token-file @old')).toEqual(denied(/UNAUTHENTICATED/))
  succeeded(await run('put t x --token-file @new'))
  await admin('token revoke shop')
  expect(await run('put t x --token-file @new')).toEqual(denied(/UNAUTHENTICATED/))
  await admin('token grant anonymous --produce t')
  succeeded(await run('put t x'))
})

it('cluster secure stops plain connections despite --allow-plain, lists the tokens, and can be undone', async () => {
  const { address, run, admin, save } = await secured('--allow-plain')
  await save('early', 'early --monitor')
  expect(succeeded(await run('cluster status'))).toMatch(/security: migrating.*TLS and plain.*127\.0\.0\.1/s)
  const plain = connect(Number(address.split(':')[1]), '127.0.0.1').on('error', () => {})
  onTestFinished(() => void plain.destroy())
  plain.write(frame('METRICS'))
  await once(plain, 'data')
  const result = await run('cluster secure --secret-file @secret')
  expect(succeeded(result)).toMatch(/is secure.*early/s)
  expect(result.stderr).toMatch(/now cut off: 127\.0\.0\.1.*secure --undo --cluster \S+ --secret-file \S+secret/s)
  expect(await run('register t')).toEqual(denied(/UNAUTHENTICATED/))
  expect(succeeded(await run('cluster status --token-file @early'))).toContain('security: secure')
  await admin('cluster secure --undo')
  succeeded(await run('register t'))
})

it('token create prints the token only after the cluster has confirmed its creation', async () => {
  const { nodes, file, run, admin } = await secured()
  await nodes.start(2, { join: 1, flags: ['--secret-file', file('secret')] })
  await admin('cluster wait')
  await nodes.kill(2)
  expect(await run('token create late --monitor --timeout 2 --secret-file @secret')).toEqual({
    code: 1,
    stdout: '',
    stderr: expect.stringMatching(/^UNKNOWN_OUTCOME|^NO_QUORUM/),
  })
})

it('the secret can be changed without a restart, and every client keeps working at each step', async () => {
  const { file, local, run, admin, save, scrape, ca } = await secured()
  const [oldToken, oldCa] = [await save('old', 'watcher --monitor'), await ca()]
  const keys = async () => JSON.parse(await admin('cluster status --json')).nodes[0].security.keyIds
  succeeded(await local('secret add @secret'))
  await expect.poll(keys, SLOWLY).toHaveLength(2)
  succeeded(await run('metrics --token-file @old'))
  expect(await scrape(oldCa, oldToken)).toContain('walrus_node_ready')
  const [newToken, bothCas] = [await save('new', 'watcher --again'), await ca()]
  expect(await scrape(bothCas, newToken)).toContain('walrus_node_ready')
  fs.writeFileSync(file('first'), fs.readFileSync(file('secret'), 'utf8').split('\n')[0])
  fs.renameSync(file('first'), file('secret'))
  await expect.poll(keys, SLOWLY).toHaveLength(1)
  expect(await run('metrics --token-file @old')).toEqual(denied(/UNTRUSTED_NODE/))
  succeeded(await run('metrics --token-file @new'))
  expect(await scrape(bothCas, newToken)).toContain('walrus_refusals_total')
})

it('a cluster whose secret was lost can start with a new secret, and keeps its records and rights', async () => {
  const { nodes, file, local, run, admin, save } = await secured()
  await save('old', 'shop --admin t --group __get')
  await admin('register t')
  await admin('put t kept')
  await nodes.stop(1)
  fs.rmSync(file('secret'))
  succeeded(await local('secret create @secret'))
  await nodes.start(1, { flags: ['--secret-file', file('secret')] })
  await save('new', 'shop --again')
  expect(succeeded(await run('get t --token-file @new'))).toBe('kept\n')
})

it.skipIf(!hasOpenssl)('openssl s_client can verify a node and send it text protocol requests', async () => {
  const { address, file, run, save, ca } = await secured()
  fs.writeFileSync(file('ca.pem'), await ca())
  const token = await save('token', 'shell --admin t --group __get')
  const verify = ['-CAfile', file('ca.pem'), '-verify_return_error', '-verify_ip', '127.0.0.1', '-x509_strict']
  const openssl = spawn('openssl', ['s_client', '-quiet', '-connect', address, ...verify])
  onTestFinished(() => void openssl.kill())
  openssl.stdin.write(Buffer.concat([`AUTH ${token}`, 'REGISTER t', 'PUT t hello', 'GET t'].map((line) => frame(line))))
  const expected = Buffer.concat(['OK', 'OK', 'OK', 'OK hello'].map((line) => frame(line)))
  let received = Buffer.alloc(0)
  for await (const chunk of openssl.stdout) {
    received = Buffer.concat([received, chunk])
    if (received.length >= expected.length) break
  }
  expect(received.toString('latin1')).toBe(expected.toString('latin1'))
  succeeded(await run('state t --token-file @token --tls-ca @ca.pem'))
})
