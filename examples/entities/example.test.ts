import { expect, test } from 'vitest'
import { outputOf } from '../support/copied.js'

test('customers move to other processes if their process is killed under load, and each sale is recorded once', async () => {
  const stdout = await outputOf(import.meta.url, '40')
  expect(stdout).toMatch(/its [1-9]\d* customers went on in the other processes/)
  expect(stdout).toMatch(/\d+ sales were answered: each is there, once/)
})
