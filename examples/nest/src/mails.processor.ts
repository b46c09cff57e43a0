import { type JobContext, type JobInfo, NonRetryableError } from 'walrus-log'
import { History } from './history.js'
import { type Mail, Mails } from './mails.js'
import { Processor } from './walrus.module.js'

const MAIL_URL = process.env.MAIL_URL ?? 'http://127.0.0.1:9000/'

@Processor(Mails, { parallel: 10, retryMs: [1000, 60_000], timeoutMs: 20_000 })
export class MailsProcessor {
  constructor(private readonly history: History) {}

  async process({ to }: Mail, { signal }: JobContext): Promise<void> {
    const response = await fetch(MAIL_URL, { method: 'POST', body: to, signal })
    await response.body?.cancel()
    if (response.status === 404) throw new NonRetryableError('no such address')
    if (!response.ok) throw new Error(`the mail server answered ${response.status}`)
    await this.history.add(`sent to ${to}`)
  }

  async onFailed({ input, error }: JobInfo<Mail>): Promise<void> {
    await this.history.add(`gave up on ${input.to}: ${error}`)
  }
}
