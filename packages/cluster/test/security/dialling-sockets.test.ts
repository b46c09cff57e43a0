import { once } from 'node:events'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { expect, onTestFinished, test, vi } from 'vitest'
import { thisMachine } from '#cluster/machine.js'
import { clusterAt } from '#cluster/net/calls/ask-cluster.js'
import { encodeMessage } from '#cluster/net/wire/binary-protocol.js'
import type { Credentials } from '#cluster/security/access.js'
import { caCertificateOf } from '#cluster/security/certificates.js'
import { caKeyOf, makeSecret } from '#cluster/security/secret.js'
import { makeToken } from '#cluster/security/token.js'
import { TextClient } from '#cluster/text/text-client.js'
import { EVENTUALLY } from '../../../core/test/support/waiting.js'
import { clientPort, greetingOf, linkedNode } from './dialled-node.js'

// Tests of dialling with real TLS on loopback.

const ANY_PORT = { host: '127.0.0.1', port: 0 }
const [secret, other] = [makeSecret(), makeSecret()]
const token = makeToken('app', caKeyOf(secret))

async function node(id: number, secrets: string[], allowPlain = false, machine = thisMachine) {
  const started = await linkedNode(machine, ANY_PORT, greetingOf(id), { secrets, allowPlain })
  onTestFinished(() => started.links.close())
  return started
}

async function port(secrets: string[]) {
  const started = await clientPort(thisMachine, ANY_PORT, secrets, [token])
  onTestFinished(() => started.listener.close())
  return started
}

test('nodes connect using the secret line that they have in common, and a silent link is reset without a crash', async () => {
  let laterMs = 0
  const one = await node(1, [other, secret], false, { ...thisMachine, nowMs: () => thisMachine.nowMs() + laterMs })
  const two = await node(2, [secret])
  one.links.setAddresses(new Map([[2, two.address]]))
  await vi.waitFor(() => expect(one.links.counts).toEqual({ secure: 2, plain: 0 }), EVENTUALLY)
  expect(await one.links.to(2, EVENTUALLY.timeout).nodes()).toEqual([])
  laterMs = 6000
  one.links.renew(2)
  expect(one.links.isConnected(2)).toBe(false)
  await vi.waitFor(() => expect(one.links.isConnected(2)).toBe(true), EVENTUALLY)
})

test('a node cannot join with another secret, or without one', async () => {
  const member = await node(2, [secret])
  const join = async (secrets: string[]) =>
    (await node(1, secrets, true)).links.at(member.address, { timeoutMs: EVENTUALLY.timeout }).nodes()
  await expect(join([other])).rejects.toThrow(/^UNTRUSTED_NODE: .* does not have this node's secret/)
  await expect(join([])).rejects.toThrow(/^UNAUTHENTICATED: .* start the node with --secret-file/)
  await expect(CLIENTS.binary(member.address, { secret })).rejects.toThrow('connect to its client port')
})

test('a node falls back to plain TCP for a peer without a secret, including an older release that sends its greeting first', async () => {
  const released = createServer((socket: Socket) => {
    socket.on('error', () => {}).resume()
    socket.write(encodeMessage(greetingOf(3)))
  })
  onTestFinished(() => void released.close())
  await once(released.listen(0, ANY_PORT.host), 'listening')
  const [one, two] = [await node(1, [secret], true), await node(2, [])]
  const addresses = [two.address, { ...ANY_PORT, port: (released.address() as AddressInfo).port }]
  one.links.setAddresses(new Map(addresses.map((address, index) => [index + 2, address])))
  await vi.waitFor(() => expect(one.links.counts).toEqual({ secure: 0, plain: 4 }), EVENTUALLY)
})

const CLIENTS = {
  binary: (address: typeof ANY_PORT, credentials: Credentials) =>
    clusterAt(address, undefined, EVENTUALLY.timeout, undefined, credentials).nodes(),
  text: async (address: typeof ANY_PORT, credentials: Credentials) => {
    const client = await TextClient.connect(address, credentials)
    onTestFinished(() => client.close())
    expect(await client.request('METRICS')).not.toMatch(/^ERR/)
  },
}

test.each(Object.entries(CLIENTS))('a %s client verifies the node before it sends a token', async (_name, ask) => {
  const [{ address }, plain] = [await port([secret]), await port([])]
  const tls = { ca: caCertificateOf(secret) }
  for (const credentials of [{ token }, { token, tls }, { secret: `${other}\n${secret}` }])
    await ask(address, credentials)
  // With standard TLS verification, the client tries the next line of the secret only after the node has rejected the previous line.
  await ask(address, { secret: `${other}\n${secret}`, tls })
  await expect(ask(address, { secret: other, tls })).rejects.toThrow(/^UNAUTHENTICATED: .* does not have that secret/)
  await expect(ask(address, { token: makeToken('app', caKeyOf(secret)) })).rejects.toThrow(/^UNAUTHENTICATED/)
  for (const credentials of [
    { token: makeToken('app', caKeyOf(other)) },
    { token, tls: { ca: caCertificateOf(other) } },
    { token, tls: { ...tls, servername: 'elsewhere.example' } },
  ])
    await expect(ask(address, credentials)).rejects.toThrow(/^UNTRUSTED_NODE/)
  await expect(ask(plain.address, { token })).rejects.toThrow(/^UNTRUSTED_NODE: .* does not speak TLS/)
})

test('an idle text client reports that its token was revoked', async () => {
  const { address, setTokens } = await port([secret])
  const client = await TextClient.connect(address, { token })
  setTokens([])
  await client.request('METRICS').catch(() => {})
  await expect(client.request('METRICS')).rejects.toThrow(/^UNAUTHENTICATED: .* revoked/)
})
