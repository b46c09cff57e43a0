import type { Entities, EntitiesOptions, Walrus } from '#actors/index.js'
import type { Customer } from '../workers/entity-customer.js'

export const CUSTOMER = new URL('../workers/entity-customer.js', import.meta.url)

export type Customers = Entities<Customer>

export function openCustomers(walrus: Walrus, options: Partial<EntitiesOptions<undefined>> = {}): Promise<Customers> {
  return walrus.entities<typeof import('../workers/entity-customer.js')>(CUSTOMER, { topic: 'customers', ...options })
}

/** A timeout that is long enough for a busy machine. */
export const PATIENT = { timeoutMs: 60_000 }
