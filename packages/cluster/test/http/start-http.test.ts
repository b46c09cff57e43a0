import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { PassThrough } from 'node:stream'
import { setImmediate } from 'node:timers/promises'
import { expect, onTestFinished, test, vi } from 'vitest'
import { firstRequestOf } from '#cluster/node/http/first-request.js'
import type { HealthSource } from '#cluster/node/http/health.js'
import { startHttp } from '#cluster/node/http/server.js'

const HEALTHY: HealthSource = { examine: async () => ({ isWell: true, obstacle: undefined }), measure: async () => [] }

async function open(examined: Partial<HealthSource> = {}): Promise<string> {
  const http = await startHttp('127.0.0.1', 0, { ...HEALTHY, ...examined })
  onTestFinished(() => http.close())
  return http.name
}

async function ask(name: string, path: string, method = 'GET'): Promise<[status: number, text: string]> {
  const response = await fetch(`http://${name}${path}`, { method })
  return [response.status, await response.text()]
}

function dial(name: string): Socket {
  const socket = connect(Number(name.split(':')[1]), '127.0.0.1').on('error', () => {})
  onTestFinished(() => void socket.destroy())
  return socket
}

test('a node that cannot accept records reports why it is not ready, and stays healthy', async () => {
  const name = await open({ examine: async () => ({ isWell: true, obstacle: 'no majority' }) })
  expect(await ask(name, '/ready')).toEqual([503, 'no majority\n'])
  expect(await ask(name, '/health')).toEqual([200, 'healthy\n'])
  expect((await ask(name, '/metrics'))[1]).toContain('\nwalrus_node_ready 0\n')
})

test('only the three endpoints exist, and they are read-only', async () => {
  const name = await open()
  expect(await ask(name, '/ready?now')).toEqual([200, 'ready\n'])
  for (const path of ['/', '/ready/', '/constructor', '/..%2fmetrics']) expect((await ask(name, path))[0]).toBe(404)
  for (const method of ['POST', 'DELETE']) expect((await ask(name, '/metrics', method))[0]).toBe(405)
  expect(await ask(name, '/ready', 'HEAD')).toEqual([200, ''])
})

test('special characters in a topic name are escaped in its label', async () => {
  const values = [{ value: 1, labels: { topic: 'a"} 2\n\\' } }]
  const name = await open({ measure: async () => [{ name: 'm', help: 'M', type: 'gauge', values }] })
  expect((await ask(name, '/metrics'))[1]).toContain('\nm{topic="a\\"} 2\\n\\\\"} 1\n')
})

test('concurrent scrapes share one measurement, and a failure is not cached', async () => {
  const measure = vi.fn(async (): Promise<never[]> => {
    if (measure.mock.calls.length === 1) throw new Error('not now')
    return []
  })
  const name = await open({ measure })
  const answers = await Promise.all(Array.from({ length: 8 }, () => ask(name, '/metrics')))
  expect(measure.mock.calls.length).toBeLessThanOrEqual(2)
  expect(answers.map(([status]) => status)).toContain(500)
  expect((await ask(name, '/metrics'))[0]).toBe(200)
})

test('a slow client is disconnected, and an oversized request is refused', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  onTestFinished(() => void vi.useRealTimers())
  const name = await open()
  const slow = dial(name)
  await once(slow, 'connect')
  slow.write('GET /metrics HTTP/1.1\r\nx: ')
  expect((await ask(name, '/health'))[0]).toBe(200)
  vi.advanceTimersByTime(10_000)
  await once(slow, 'close')
  const oversized = dial(name)
  oversized.write(`GET /metrics HTTP/1.1\r\nx: ${'x'.repeat(10_000)}\r\n\r\n`)
  const [answer] = await once(oversized, 'data')
  expect(String(answer)).toMatch(/^HTTP\/1.1 431 /)
})

test('only the first request on a connection is parsed', async () => {
  let parsed = 0
  const count = (): void => void parsed++
  subscribe('http.server.request.start', count)
  onTestFinished(() => void unsubscribe('http.server.request.start', count))
  const name = await open({ examine: () => new Promise(() => {}) })
  dial(name).write('GET /health HTTP/1.1\r\nHost:a\r\n\r\n'.repeat(6000))
  let asked = 0
  for (; asked < 10 || parsed === asked; asked++) await ask(name, '/none')
  expect(parsed - asked).toBe(1)
})

test('a request within the size limit is read up to the end of its headers, however its bytes are split', async () => {
  const head = 'GET / HTTP/1.1\r\nHost:a\r\n\r\n'
  const sent = Buffer.from(head + head)
  for (let at = 1; at < sent.length; at++) {
    for (const bytesMax of [head.length - 1, head.length, 4096]) {
      const socket = new PassThrough()
      const onOversized = vi.fn()
      const stream = firstRequestOf(socket as unknown as Socket, bytesMax, onOversized)
      socket.write(sent.subarray(0, at))
      socket.write(sent.subarray(at))
      await setImmediate()
      const fits = bytesMax >= head.length
      // Since Node 26, `read()` returns only the first chunk.
      expect([String(stream.read(stream.readableLength)) === head, onOversized.mock.calls.length]).toEqual([
        fits,
        fits ? 0 : 1,
      ])
    }
  }
})

test.each([
  ['GET /health HTTP/1.0\r\n\r\n', 200],
  ['POST /health HTTP/1.1\r\nHost:a\r\nContent-Length: 2\r\n\r\nab', 405],
  ['not a request', 400],
])('the request %j is answered with status %i, and its connection is closed', async (request, status) => {
  const socket = dial(await open())
  socket.write(request)
  expect(String(Buffer.concat(await socket.toArray()))).toContain(`HTTP/1.1 ${status} `)
})
