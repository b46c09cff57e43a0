import type { StoreSettings } from '../settings.js'

/** Amazon's certificates cover one label before `.s3`, so a bucket with a dot in its name needs path-style addressing. */
const HOST_LABEL = /^[a-z0-9][a-z0-9-]{1,61}[a-z0-9]$/

type Address = Pick<StoreSettings, 'bucket' | 'endpoint' | 'region'> & Partial<Pick<StoreSettings, 'addressing'>>

/** The bucket's URL, without a trailing slash. The default is virtual-hosted style for Amazon, and path style for other endpoints. */
export function bucketUrl({ bucket, endpoint, region, addressing }: Address): string {
  const server = endpoint ?? `https://s3.${region}.amazonaws.com${region.startsWith('cn-') ? '.cn' : ''}`
  const isVirtual = addressing ? addressing === 'virtual' : endpoint === undefined && HOST_LABEL.test(bucket)
  return isVirtual ? server.replace('://', `://${bucket}.`) : `${server}/${bucket}`
}

/** Escapes all but the unreserved characters of RFC 3986, as the signature does. */
export function encodeComponent(text: string): string {
  return encodeURIComponent(text).replace(/[!'()*]/g, (mark) => `%${mark.charCodeAt(0).toString(16).toUpperCase()}`)
}

export const encodeKey = (key: string): string => key.split('/').map(encodeComponent).join('/')
