import { defineJournaledActor } from 'walrus-log'

/** A message that a client posts and the subscribers receive. */
export interface Message {
  id: string
  type: string
  data: unknown
}

export interface Inbox {
  /** Replies once the message is durable. */
  accept(message: Message): void
}

/** There is one entity per message id. It stores the message only once, so a client can safely resend after a lost response. */
export const inbox = defineJournaledActor<Inbox, boolean, Message>({
  initial: false,
  apply: () => true,
  keepEvents: 1_000_000,
  commands: (_context, { state: isAccepted, persist }) => ({
    accept: (message) => (isAccepted() ? undefined : persist(message)),
  }),
})
