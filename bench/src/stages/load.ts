// An HTTP client that costs little, because it shares the cores with the server.

import { createConnection } from 'node:net'
import { eventOf } from './events.js'

const END_OF_HEAD = '\r\n\r\n'
/** Node sends an empty body as one chunk of no bytes. */
const END_OF_RESPONSE = `${END_OF_HEAD}0${END_OF_HEAD}`

export interface Load {
  port: number
  connections: number
  requests: number
  visitsPerRequest: number
  /** The visits get consecutive ids from this one. */
  firstId: number
  /** Requests per second. Default: as many as the server answers. */
  rate?: number | undefined
}

/** Each connection has one request at a time. Resolves to how many milliseconds each answer took. Rejects at any answer but 202. */
export async function postVisits(load: Load): Promise<number[]> {
  const { port, connections, requests, visitsPerRequest, firstId, rate = Number.POSITIVE_INFINITY } = load
  const startMs = performance.now()
  const answersMs: number[] = []
  let sent = 0
  function requestOf(number: number): string {
    const first = firstId + visitsPerRequest * number
    const body = JSON.stringify(Array.from({ length: visitsPerRequest }, (_, at) => eventOf(first + at)))
    return `POST /visits HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: ${body.length}${END_OF_HEAD}${body}`
  }
  const runConnection = () =>
    new Promise<void>((resolve, reject) => {
      const socket = createConnection({ port, host: '127.0.0.1', noDelay: true }).setEncoding('latin1')
      let response = ''
      let sentMs: number | undefined
      function send(number: number): void {
        sentMs = performance.now()
        socket.write(requestOf(number))
      }
      function next(): void {
        const nowMs = performance.now()
        if (sentMs !== undefined) answersMs.push(nowMs - sentMs)
        response = ''
        if (sent === requests) {
          resolve()
          return void socket.destroy()
        }
        const waitMs = startMs + (1000 * sent) / rate - nowMs
        if (waitMs > 0) setTimeout(send, waitMs, sent++)
        else send(sent++)
      }
      socket.on('connect', next).on('error', reject)
      socket.on('close', () => reject(new Error('the server has closed a connection')))
      socket.on('data', (chunk) => {
        response += chunk
        if (!response.endsWith(END_OF_RESPONSE)) return
        if (response.startsWith('HTTP/1.1 202')) next()
        else socket.destroy(new Error(`the server has answered ${response.split('\r\n')[0]}`))
      })
    })
  await Promise.all(Array.from({ length: connections }, runConnection))
  return answersMs
}
