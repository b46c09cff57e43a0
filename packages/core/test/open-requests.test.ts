import { OpenRequests } from '@walrus-log/core'
import { expect, test } from 'vitest'

test('a reply settles the request that has the same id, exactly once', async () => {
  const requests = new OpenRequests<string>(41)
  const sent: number[] = []
  const [first, second] = [requests.ask((id) => void sent.push(id)), requests.ask((id) => void sent.push(id))]
  expect(sent).toEqual([42, 43])
  requests.resolve(43, 'second')
  requests.reject(43, new Error('too late'))
  requests.resolve(42, 'first')
  expect(await Promise.all([first, second])).toEqual(['first', 'second'])
  expect(requests.count).toBe(0)
})

test('requests reject if their recipient is gone or they cannot be sent', async () => {
  const requests = new OpenRequests<string, 'left' | 'right'>()
  const [left, right] = [requests.ask(() => 'left'), requests.ask(() => 'right')]
  requests.rejectAll(new Error('left is gone'), (to) => to === 'left')
  await expect(left).rejects.toThrow('left is gone')
  expect(requests.entries()).toEqual([[2, 'right']])
  requests.resolve(2, 'yes')
  expect(await right).toBe('yes')
  const unsent = requests.ask(() => {
    throw new Error('no room')
  })
  await expect(unsent).rejects.toThrow('no room')
  expect(requests.count).toBe(0)
})
