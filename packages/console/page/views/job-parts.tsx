// What the views of queues and jobs share.

import type { JSX } from 'preact'
import type { ShownJob } from '../../dist/index.js'
import type { OutputOf } from '../calls.js'
import { shortId } from '../format.js'
import { Preview, Text, type Tone } from '../parts.js'
import { href } from '../route.js'

export type State = ShownJob['state']
export type Queue = OutputOf<'queue'>

export interface Listing {
  topic: string
  state: State
  tenant: string | undefined
  /** A part of the jobs' errors. */
  error: string | undefined
  /** A group of failed jobs: its pattern, and its variants with `-` between them. */
  pattern: string | undefined
  variants: string | undefined
  /** Where each page up to this one ends, as `NUMBER_TIME`. A list can only be read forwards, so the URL holds the way back. */
  ends: string[]
}

export const CANCELLING = 'cancelled, but its handler has not ended'
export const POLL_MS = 2000

/** Each state's tone, and the name of the time that a list shows. */
export const STATES: Record<State, [tone: Tone, time: string]> = {
  waiting: ['plain', 'Added'],
  delayed: ['plain', 'Due'],
  running: ['info', 'Started'],
  done: ['good', 'Finished'],
  failed: ['bad', 'Finished'],
  cancelled: ['warning', 'Finished'],
}

export const hasErrors = (state: string): boolean => state === 'failed' || state === 'delayed'

export const JobLink = ({ topic, text }: { topic: string; text: string }): JSX.Element => (
  <a class="key" href={href('job', { topic, id: text })}>
    <Text text={shortId(text)} />
  </a>
)

export const WithError = ({ error }: { error: string }): JSX.Element => (
  <>
    whose error contains{' '}
    <strong>
      <Text text={shortId(error)} />
    </strong>
  </>
)

export const JobPreview = ({ job: { input, error, progress, isDamaged } }: { job: ShownJob }): JSX.Element => (
  <>
    {error !== undefined && (
      <span class="error brief">
        <Text text={error} />
      </span>
    )}
    <Preview shown={input} absent={isDamaged ? 'damaged' : 'no input'} />
    {progress && <Preview shown={progress} />}
  </>
)

export const Facts = ({
  facts,
}: {
  facts: [name: string, value: JSX.Element | string | false | undefined][]
}): JSX.Element => (
  <dl class="facts">
    {facts.flatMap(([name, value]) =>
      value ? [<dt key={name}>{name}</dt>, <dd key={`${name} value`}>{value}</dd>] : [],
    )}
  </dl>
)
