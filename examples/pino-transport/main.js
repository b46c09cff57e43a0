// An application that logs to Walrus through pino, and then searches the log for warnings.
import { once } from 'node:events'
import { rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import pino from 'pino'
import { Walrus } from 'walrus-log'
import { endTransport } from './walrus-transport.js'

const REQUESTS = 20_000
const WARN = 40
const SLOW_MS = 240

// Without a listener, these signals would end the process at once.
const stopping = new AbortController()
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => stopping.abort())

/** @param {import('pino').Logger} logger */
async function serve(logger) {
  logger.info('open for business')
  for (let request = 0; request < REQUESTS && !stopping.signal.aborted; request++) {
    const ms = Math.round(20 + 230 * Math.abs(Math.sin(request / 1_000)))
    const line = { url: `/basket/${request % 97}`, ms }
    if (ms > SLOW_MS) logger.warn(line, 'slow')
    else logger.info(line, 'served')
    // Yields to the event loop now and then, as a real application would.
    if (request % 500 === 0) await new Promise((resolve) => setImmediate(resolve))
  }
  logger.info('closed')
}

// Pass a directory to keep the log after the run.
const { positionals } = parseArgs({ allowPositionals: true })
const [directory = join(tmpdir(), `walrus-pino-transport-${process.pid}`)] = positionals
const walrus = await Walrus.open(directory, { durability: 'os' })
try {
  /** @typedef {{ level: number, time: number, name: string, msg: string, url?: string, ms?: number }} Line */
  /** @type {import('walrus-log').Topic<Line>} */
  const lines = await walrus.topic('application-log', {
    codec: 'json',
    compression: 'lz4',
    retention: { ms: 7 * 86_400_000 },
  })

  const transport = pino.transport({
    target: new URL('./walrus-transport.js', import.meta.url).href,
    options: { log: walrus.handle(), topic: lines.name },
  })
  // The transport needs this thread's event loop to attach to the log. pino blocks the loop while it flushes, so attach first.
  await once(transport, 'ready')
  const logger = pino({ name: 'shop' }, transport)
  try {
    await serve(logger)
  } catch (error) {
    logger.fatal(error)
    throw error
  } finally {
    // End the transport before the log closes, also after an error or a signal. Otherwise the last lines are lost.
    await endTransport(transport)
  }

  let total = 0
  let warnings = 0
  let slowest = { ms: 0, url: '' }
  for await (const batch of lines.read()) {
    for (const { value } of batch) {
      total++
      if (value.level < WARN) continue
      warnings++
      if ((value.ms ?? 0) > slowest.ms) slowest = { ms: value.ms ?? 0, url: value.url ?? '' }
    }
  }
  console.log(`${total.toLocaleString('en')} lines are in the log, ${warnings.toLocaleString('en')} of them warnings`)
  console.log(`the slowest: ${slowest.url} took ${slowest.ms} ms`)
} finally {
  await walrus.close()
  if (positionals.length === 0) await rm(directory, { recursive: true, force: true })
}
