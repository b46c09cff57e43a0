// Starts SeaweedFS on loopback, with made-up keys and a temporary directory, for tests, benchmarks and `npm run faults chaos`.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import fs from 'node:fs'
import { createServer } from 'node:http'
import { createRequire } from 'node:module'
import os from 'node:os'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { reservePort } from '../../packages/cluster/test/support/ports.js'

const HOST = '127.0.0.1'
const BUCKET = 'walrus'
const REGION = 'us-east-1'
const START_MS_MAX = 120_000
const CREDENTIALS = { accessKeyId: 'made-up-key', secretAccessKey: 'made-up-secret' }
const READER = { accessKeyId: 'made-up-reader', secretAccessKey: 'made-up-secret-of-reader' }

export const SERVER_MISSING =
  'SeaweedFS is missing, and the tests of object stores need it. Install it with ' +
  "'micromamba create -y -p DIR -c conda-forge seaweedfs=4.18', then set WALRUS_SEAWEEDFS=DIR/bin/weed or put weed on the PATH"

/**
 * @typedef {object} S3Access
 * @property {string} endpoint
 * @property {string} bucket
 * @property {string} region
 * @property {typeof CREDENTIALS} credentials
 * @property {typeof CREDENTIALS} readerCredentials May only read and list.
 * @property {Record<string, string>} env The same settings as environment variables, which override those that a child process inherits.
 */

/** The program that `WALRUS_SEAWEEDFS` names, or else `weed` on the PATH. @returns {string | undefined} */
export function findSeaweed(env = process.env) {
  const folders = (env['PATH'] ?? '').split(path.delimiter).filter(Boolean)
  const name = process.platform === 'win32' ? 'weed.exe' : 'weed'
  const candidates = env['WALRUS_SEAWEEDFS']
    ? [env['WALRUS_SEAWEEDFS']]
    : folders.map((folder) => path.join(folder, name))
  return candidates.map((file) => path.resolve(file)).find((file) => fs.existsSync(file))
}

/** Resolves when the bucket accepts objects. @returns {Promise<S3Access & { pid: number | undefined, stop(): Promise<void> }>} */
export async function startS3Server({ parent = os.tmpdir() } = {}) {
  const program = findSeaweed()
  if (program === undefined) throw new Error(SERVER_MISSING)
  const parts = []
  for (const name of ['s3', 'master', 'volume', 'filer'])
    parts.push({ name, http: await reservePort(), grpc: await reservePort() })
  const directory = fs.mkdtempSync(path.join(parent, 'walrus-s3-'))
  fs.mkdirSync(path.join(directory, 'data'))
  const identities = [identity(CREDENTIALS, ['Admin', 'Read', 'Write', 'List']), identity(READER, ['Read', 'List'])]
  fs.writeFileSync(path.join(directory, 's3.json'), JSON.stringify({ identities }))
  // Override SeaweedFS's defaults: it would bind the host's address, open port 8181 and gRPC ports at +10,000, and may send telemetry.
  const args = [
    ...['-logtostderr', 'server', '-dir=data', `-ip=${HOST}`, `-ip.bind=${HOST}`],
    ...['-master.telemetry=false', '-master.peers=none', '-master.volumeSizeLimitMB=1024'],
    ...['-volume.max=64', '-volume.minFreeSpace=0', '-filer.localSocket=filer.sock'],
    ...['-s3', '-s3.config=s3.json', '-s3.iam=false', '-s3.port.iceberg=0', '-s3.localSocket=s3.sock'],
    ...parts.flatMap(({ name, http, grpc }) => [`-${name}.port=${http}`, `-${name}.port.grpc=${grpc}`]),
  ]
  const logFile = path.join(directory, 'server.log')
  const log = fs.openSync(logFile, 'a')
  // The server inherits no credentials, proxy settings or home directory.
  const child = spawn(program, args, {
    cwd: directory,
    env: { HOME: directory, AWS_EC2_METADATA_DISABLED: 'true' },
    stdio: ['ignore', log, log],
  })
  fs.closeSync(log)
  /** @type {string | undefined} */
  let end
  const ended = new Promise((resolve) => {
    child.once('error', resolve).once('exit', (code, signal) => resolve(`it exited with ${code ?? signal}`))
  }).then((reason) => (end = String(reason)))
  // SeaweedFS always puts these sockets in /tmp, so they have to be removed separately.
  const leftovers = [directory, ...parts.map(({ name, grpc }) => `/tmp/seaweedfs-${name}-grpc-${grpc}.sock`)]
  const kill = () => {
    // Kill the server, because a shutdown after SIGTERM takes many seconds.
    child.kill('SIGKILL')
    for (const name of leftovers) fs.rmSync(name, { force: true, recursive: true, maxRetries: 5 })
  }
  process.once('exit', kill)
  const stop = async () => {
    process.off('exit', kill)
    kill()
    await ended
  }
  const endpoint = `http://${HOST}:${parts[0].http}`
  for (const untilMs = Date.now() + START_MS_MAX; !(await acceptsObjects(endpoint)); await sleep(100)) {
    if (end === undefined && Date.now() < untilMs) continue
    const reason = `${end ?? `no response within ${START_MS_MAX} ms`}\n${fs.readFileSync(logFile, 'utf8').slice(-2000)}`
    await stop()
    throw new Error(`${program} failed to start: ${reason}`)
  }
  const env = {
    AWS_ENDPOINT_URL: endpoint,
    AWS_ENDPOINT_URL_S3: '',
    AWS_REGION: REGION,
    AWS_ACCESS_KEY_ID: CREDENTIALS.accessKeyId,
    AWS_SECRET_ACCESS_KEY: CREDENTIALS.secretAccessKey,
    AWS_SESSION_TOKEN: '',
    AWS_EC2_METADATA_DISABLED: 'true',
  }
  return {
    endpoint,
    bucket: BUCKET,
    region: REGION,
    credentials: CREDENTIALS,
    readerCredentials: READER,
    env,
    pid: child.pid,
    stop,
  }
}

/** @param {typeof CREDENTIALS} keys @param {string[]} actions */
function identity({ accessKeyId, secretAccessKey }, actions) {
  return { name: accessKeyId, credentials: [{ accessKey: accessKeyId, secretKey: secretAccessKey }], actions }
}

/** The port responds before a volume exists, so only a successful write proves readiness. @param {string} endpoint */
async function acceptsObjects(endpoint) {
  const aws4 = createRequire(new URL('../../packages/store/package.json', import.meta.url))('aws4')
  /** @param {string} method @param {string} name @param {string} [body] */
  const send = async (method, name, body) => {
    const request = { service: 's3', region: REGION, host: new URL(endpoint).host, method, path: name, body }
    const { headers } = aws4.sign(request, CREDENTIALS)
    const response = await fetch(endpoint + name, { method, body, headers, signal: AbortSignal.timeout(30_000) })
    await response.arrayBuffer()
    return response.status
  }
  try {
    if (![200, 409].includes(await send('PUT', `/${BUCKET}`))) return false
    // Version 4.18 stalls writes for 15 s after the first one. Write twice here, so that no test hits the stall.
    for (let writes = 0; writes < 2; writes++) {
      if ((await send('PUT', `/${BUCKET}/.ready`, 'x'.repeat(65_536))) !== 200) return false
    }
    return (await send('DELETE', `/${BUCKET}/.ready`)) === 204
  } catch {
    return false
  }
}

/**
 * Lets the processes of a test run share one server, because starting one is slow. The first GET of `url` starts the server. The response
 * is the `S3Access` as JSON, or status 500 with the error.
 */
export async function shareS3Server() {
  /** @type {ReturnType<typeof startS3Server> | undefined} */
  let started
  const listener = createServer((_request, response) => {
    started ??= startS3Server()
    response.setHeader('Connection', 'close')
    started.then(
      (server) => response.end(JSON.stringify(server)),
      (error) => response.writeHead(500).end(error.message),
    )
  })
  await once(listener.unref().listen(0, HOST), 'listening')
  const { port } = /** @type {import('node:net').AddressInfo} */ (listener.address())
  const stop = async () => {
    listener.close()
    await (await started?.catch(() => undefined))?.stop()
  }
  return { url: `http://${HOST}:${port}`, stop }
}
