// The forms that send a record, and that edit a dead letter. The server reads what was typed, so the page never parses a value.

import type { ComponentChildren, JSX } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import type { Shown } from '../dist/index.js'
import { Action, type Plan } from './actions.js'
import { call, type InputOf, type Loaded, type OutputOf, settings, useCall } from './calls.js'
import { Await, Card, Failure, Field, Note, Preview, Text, Value } from './parts.js'
import { href } from './route.js'

type Place = InputOf<'letterDraft'>
type Codec = OutputOf<'letterDraft'>['codec']
type Draft = InputOf<'send'>['value']

const FORMATS: Record<Codec, Record<string, string>> = {
  json: { text: 'JSON', hex: 'Hex' },
  msgpack: { text: 'JSON' },
  utf8: { text: 'Text', hex: 'Hex' },
  bytes: { text: 'Text', hex: 'Hex' },
}

const TAGS_HINT = 'Write other types as {"$date": "2026-01-31T12:00:00Z"}, {"$bigint": "1"} or {"$bytes": "00ff"}.'

/** `crypto.randomUUID` is missing on a page without TLS. */
const newId = (): string => crypto.getRandomValues(new Uint32Array(4)).join('-')

export const DecodeFailure = ({ shown }: { shown: Shown | null }): JSX.Element | null =>
  shown?.decodeError === undefined ? null : <Failure error={{ message: `Not decoded: ${shown.decodeError}` }} />

function Select({
  label,
  options,
  ...select
}: { label: string; options: Record<string, string> } & JSX.IntrinsicElements['select']): JSX.Element {
  return (
    <label class="field narrow">
      <span>{label}</span>
      <select {...select}>
        {Object.entries(options).map(([value, text]) => (
          <option key={value} value={value}>
            {text}
          </option>
        ))}
      </select>
    </label>
  )
}

interface FormProps {
  codec: Codec
  initial: Draft
  /** Where Close leads. */
  back: string
  action: { label: string; title: string; topic: string }
  plan(value: Draft, fields: Record<string, string>): Promise<Plan>
  children?: ComponentChildren
}

function ValueForm({ codec, initial, back, action, plan, children }: FormProps): JSX.Element {
  const form = useRef<HTMLFormElement>(null)
  const [format, setFormat] = useState(initial.format)
  useEffect(() => form.current!.querySelector<HTMLElement>('input, textarea')!.focus(), [])
  const planTyped = (): Promise<Plan> => {
    const fields = Object.fromEntries(new FormData(form.current!)) as Record<string, string>
    return plan({ format, text: fields['value'] ?? '' }, fields)
  }
  return (
    // A slash is text here, and not the shortcut of the key search.
    <form ref={form} class="compose" aria-label={action.label} onKeyDown={(event) => event.stopPropagation()}>
      {children}
      <label class="field whole">
        <span>Value</span>
        <textarea
          name="value"
          rows={8}
          autocapitalize="off"
          spellcheck={false}
          disabled={format === 'none'}
          defaultValue={initial.text}
        />
      </label>
      {codec === 'msgpack' && <p class="hint">{TAGS_HINT}</p>}
      <Select
        label="Value format"
        options={{ ...FORMATS[codec], none: 'No value' }}
        value={format}
        onChange={(event) => setFormat(event.currentTarget.value as Draft['format'])}
      />
      <span class="actions">
        <a class="button" href={back}>
          Close
        </a>
        <Action {...action} isPrimary plan={planTyped} />
      </span>
    </form>
  )
}

export function SendForm({ topic }: { topic: string }): JSX.Element | null {
  const loaded = useCall('topic', { topic })
  // The id changes only after a success, so that sending again after a lost answer cannot append twice.
  const id = useRef(newId())
  /** The partition of each attempt without an answer. A repeat must go there, even if the topic has gained partitions. */
  const tried = useRef(new Map<string, number>())
  const plan: FormProps['plan'] = async (value, { key, keyFormat, partition, headers }) => {
    const record = {
      ...{ topic, id: id.current, value, headers: headers.trim() || undefined },
      key: key === '' ? undefined : { format: keyFormat as 'text' | 'hex', text: key },
      partition: partition === '' ? undefined : Number(partition),
    }
    const content = JSON.stringify(record)
    const planned = await call('planSend', { ...record, partition: tried.current.get(content) ?? record.partition })
    return {
      effect: (
        <div class="planned">
          {planned.isJob ? (
            <p>
              This record adds a job to <Text text={topic} />. Its key is the job's id, so it adds none while a job with
              that id is kept.
            </p>
          ) : (
            <p>
              This record will be appended to <strong>partition {planned.partition}</strong> of <Text text={topic} />,
              and every group will receive it.
              {planned.isCompacted && (planned.value ? " It replaces its key's value." : ' It deletes its key.')}
            </p>
          )}
          <dl>
            <dt>Key</dt>
            <dd>
              <Preview shown={planned.key} absent="no key" />
            </dd>
            <dt>Headers</dt>
            <dd>
              <Preview shown={planned.headers} absent="no headers" />
            </dd>
          </dl>
          <DecodeFailure shown={planned.value} />
          <Value shown={planned.value} />
        </div>
      ),
      async run() {
        tried.current.set(content, planned.partition)
        const sent = await call('send', { ...record, partition: planned.partition })
        id.current = newId()
        tried.current.clear()
        if (sent.isNewJob === false) return 'No job was added, because a job with this id is kept.'
        return `${sent.isRepeat ? 'The record was already sent' : 'Sent the record'} as ${sent.partition}/${sent.offset}.`
      },
    }
  }
  if (settings.isReadOnly) return null
  return (
    <Card title="Send a record" aside={loaded.value?.config.codec}>
      <Await of={loaded}>
        {({ config: { codec, partitions } }) => (
          <ValueForm
            codec={codec}
            initial={{ format: 'text', text: '' }}
            back={href('topic', { topic })}
            action={{ label: 'Send', title: 'Send this record?', topic }}
            plan={plan}
          >
            <Field label="Key" name="key" placeholder="none" autocapitalize="off" />
            <Select label="Key format" name="keyFormat" options={{ text: 'Text', hex: 'Hex' }} />
            <Field label="Partition" name="partition" type="number" min={0} max={partitions - 1} placeholder="by key" />
            <Field label="Headers" name="headers" placeholder='{"name": "value"}' autocapitalize="off" />
          </ValueForm>
        )}
      </Await>
    </Card>
  )
}

export const EditLink = (place: {
  topic: string
  partition?: number | undefined
  offset: number
}): JSX.Element | null =>
  settings.isReadOnly ? null : (
    <a class="button edit" href={href('record', { ...place, edit: 1 })}>
      Edit
    </a>
  )

export function EditForm({ place }: { place: Place }): JSX.Element | null {
  const [loaded, setLoaded] = useState<Loaded<OutputOf<'letterDraft'>>>({})
  // Loaded once. `useCall` would load again after a failed action, and show its error a second time.
  useEffect(() => {
    call('letterDraft', place).then(
      (value) => setLoaded({ value }),
      (error) => setLoaded({ error }),
    )
  }, [])
  const back = href('letters', { topic: place.topic })
  const plan = async (value: Draft): Promise<Plan> => {
    const planned = await call('planEdit', { ...place, value })
    return {
      effect: (
        <div class="planned">
          <p>
            This value will be delivered in place of the letter's, only to{' '}
            <strong>
              <Text text={`${planned.group} of ${planned.topic}`} />
            </strong>
            . The letter is then no longer pending.
          </p>
          {planned.isGroupMissing && (
            <p class="error">
              That group no longer exists. Nobody gets the letter, unless a group of that name starts again.
            </p>
          )}
          <DecodeFailure shown={planned.value} />
          <Value shown={planned.value} />
        </div>
      ),
      async run() {
        await call('redriveEdited', { ...place, value })
        location.hash = back
        return 'Redrove the edited letter.'
      },
    }
  }
  if (settings.isReadOnly) return null
  return (
    <Card title="Edit and redrive" aside={loaded.value?.codec}>
      <Await of={loaded}>
        {({ codec, draft }) => (
          <>
            <ValueForm
              codec={codec}
              initial={draft}
              back={back}
              action={{ label: 'Redrive', title: 'Redrive the edited letter?', topic: place.topic }}
              plan={plan}
            />
            <Note>The key and the headers stay. The letter itself keeps its old value.</Note>
          </>
        )}
      </Await>
    </Card>
  )
}
