// The dialog that uploads files. They are either kept as files to look at, or stored in a service as if they were
// pushed.

import { useEffect, useState } from 'react';
import { ApiError, namesSeveralTenants, TENANT_NEEDED, uploadFile } from '../data/api';
import { usePage, type Page } from '../data/state';
import { formatValue } from '../data/units';
import { base64, FILE_BYTES_MAX, read, send, serviceOf, type Upload as ChosenFile } from '../data/upload';
import { enterTenant, OF_SERVICE } from '../data/url';
import { forget, messageOf } from '../data/use-query';
import { Dialog } from '../ui/dialog';
import { Segmented } from '../ui/segmented';
import { Failure } from '../ui/tenant-choice';

interface Props {
  dropped: File[];
  close: () => void;
}

/** Whether the files are kept as files to look at, or stored as profiles of a service. */
type Way = 'look' | 'store';

interface Outcome<T> {
  accepted: { file: ChosenFile; answer: T }[];
  /** One message for each file that was refused. */
  refusals: string[];
}

/** The files to send, and how to stop or follow the sending. */
interface Batch {
  files: ChosenFile[];
  tenant: string;
  signal: AbortSignal;
  onProgress: (done: number) => void;
}

/**
 * Sends the files one after the other. A refused file does not stop the others, and this only throws if all are
 * refused.
 */
async function sendEach<T>(
  { files, signal, onProgress }: Batch,
  sendOne: (file: ChosenFile) => Promise<T>,
): Promise<Outcome<T>> {
  const outcome: Outcome<T> = { accepted: [], refusals: [] };
  for (const [index, file] of files.entries()) {
    try {
      outcome.accepted.push({ file, answer: await sendOne(file) });
    } catch (error) {
      if (signal.aborted || (error instanceof ApiError && error.code === TENANT_NEEDED)) throw error;
      outcome.refusals.push(files.length > 1 ? `${file.name}: ${messageOf(error)}` : messageOf(error));
    }
    onProgress(index + 1);
  }
  if (outcome.accepted.length === 0) throw new Error(outcome.refusals.join('. '));
  return outcome;
}

async function storeInService(batch: Batch, service: string, { state, update, refresh, notify }: Page): Promise<void> {
  const call = { tenant: batch.tenant, signal: batch.signal };
  const { accepted, refusals } = await sendEach(batch, (file) => send(file, service, call));
  const stored = accepted.length === 1 ? `${accepted[0].file.name} is stored` : `${accepted.length} files are stored`;
  const skipped = accepted.flatMap(({ file, answer }) => answer.map((sentence) => `${file.name}: ${sentence}`));
  notify([stored, ...skipped, ...refusals].join('. '));
  update({
    ...OF_SERVICE,
    ...enterTenant(state, batch.tenant),
    view: 'explore',
    service,
    search: '',
    from: 'now-15m',
    until: 'now',
  });
  refresh();
}

async function storeAsFiles(batch: Batch, { state, update, notify }: Page): Promise<void> {
  const call = { tenant: batch.tenant, signal: batch.signal };
  const { accepted, refusals } = await sendEach(batch, ({ name, bytes }) =>
    uploadFile(name.slice(-120), base64(bytes), call),
  );
  const ids = accepted.map(({ answer }) => answer.id);
  forget();
  const stored = ids.length === 1 ? 'Stored: the link to this page opens it' : `${ids.length} files are stored`;
  notify([stored, ...refusals].join('. '));
  // Two files are uploaded to be compared. Of more than two, the first is shown.
  const against = ids.length === 2 ? ids[1] : '';
  update({
    ...enterTenant(state, batch.tenant),
    view: 'files',
    file: ids[0],
    against,
    kind: '',
    focus: '',
    func: '',
    search: '',
    pane: 'both',
  });
}

function describeWay(way: Way, tenant: string, fileCount: number): string {
  if (way === 'store') return 'Stored like any pushed profile, with the current time.';
  const owner = tenant && !namesSeveralTenants(tenant) ? `tenant ${tenant}` : 'your tenant';
  const comparison = fileCount === 2 ? ' Two files are compared.' : '';
  return `Stored as a file of ${owner}: share its link to show it to others.${comparison}`;
}

/** Reads the chosen files. Returns those that can be sent, and one message for each of the others. */
async function readAll(list: File[]): Promise<{ readable: ChosenFile[]; problems: string[] }> {
  const results = await Promise.allSettled(list.map(read));
  const readable = results.flatMap((each) => (each.status === 'fulfilled' ? [each.value] : []));
  const problems = results.flatMap((each, i) =>
    each.status === 'rejected' ? [`${list[i].name}: ${messageOf(each.reason)}`] : [],
  );
  return { readable, problems };
}

/** Says why the files cannot be kept to look at, or returns '' if they can. */
function sizeProblem(files: ChosenFile[]): string {
  const tooLarge = files.find((file) => file.bytes.length > FILE_BYTES_MAX);
  if (!tooLarge) return '';
  return `${tooLarge.name} is larger than ${formatValue(FILE_BYTES_MAX, 'bytes')}: store it in a service instead.`;
}

export function Upload({ dropped, close }: Props) {
  const page = usePage();
  const { state } = page;
  const [files, setFiles] = useState<ChosenFile[]>([]);
  const [way, setWay] = useState<Way>('look');
  const [service, setService] = useState('');
  const [problem, setProblem] = useState<unknown>('');
  const [sending, setSending] = useState<{ abort: AbortController; done: number } | null>(null);

  const choose = async (list: File[]) => {
    const { readable, problems } = await readAll(list);
    setProblem(problems.join('. '));
    setFiles(readable);
    if (readable[0]) setService((before) => before || serviceOf(readable[0].name));
  };
  useEffect(() => {
    if (dropped.length) void choose(dropped);
  }, [dropped]);

  const submit = async (tenant: string) => {
    if (namesSeveralTenants(tenant)) return setProblem(new ApiError(TENANT_NEEDED, ''));
    const abort = new AbortController();
    const onProgress = (done: number) => setSending((before) => before && { ...before, done });
    const batch = { files, tenant, signal: abort.signal, onProgress };
    setSending({ abort, done: 0 });
    setProblem('');
    try {
      await (way === 'look' ? storeAsFiles(batch, page) : storeInService(batch, service.trim(), page));
      close();
    } catch (error) {
      if (!abort.signal.aborted) setProblem(error);
      setSending(null);
    }
  };
  const obstacle = way === 'look' ? sizeProblem(files) : '';
  const isReady = files.length > 0 && !obstacle && (way === 'look' || service.trim() !== '');
  const progress = sending && files.length > 1 ? ` ${sending.done + 1} of ${files.length}` : '';
  return (
    <Dialog
      title="Upload profiles"
      close={() => {
        sending?.abort.abort();
        close();
      }}
    >
      <form
        className="form upload"
        onSubmit={(event) => {
          event.preventDefault();
          void submit(state.tenant);
        }}
      >
        <DropZone files={files} choose={(list) => void choose(list)} />
        <Purpose way={way} choose={setWay} />
        {way === 'store' && <ServiceField value={service} change={setService} />}
        <Failure error={problem || obstacle} choose={(tenant) => void submit(tenant)} />
        <p className="hint">{describeWay(way, state.tenant, files.length)}</p>
        <div className="form-actions">
          {sending && (
            <button type="button" className="button" onClick={() => sending.abort.abort()}>
              Cancel
            </button>
          )}
          <button type="submit" className="button primary" disabled={!isReady || sending !== null}>
            {sending ? `Sending${progress}…` : 'Upload'}
          </button>
        </div>
      </form>
    </Dialog>
  );
}

function DropZone({ files, choose }: { files: ChosenFile[]; choose: (list: File[]) => void }) {
  return (
    <label className="drop">
      <input type="file" multiple aria-label="Files" onChange={(event) => choose([...(event.target.files ?? [])])} />
      {files.length ? (
        <ul>
          {files.map((file) => (
            <li key={file.name}>
              <b>{file.name}</b>
              <span className="muted">{formatValue(file.bytes.length, 'bytes')}</span>
            </li>
          ))}
        </ul>
      ) : (
        <span>
          Drop files here, or <u>choose</u> them
          <small>
            pprof, JFR, speedscope, .cpuprofile, Chrome traces, Firefox Profiler, callgrind, cProfile, Go’s text
            profiles, jemalloc, stackprof, perf script, folded stacks; gzipped or not
          </small>
        </span>
      )}
    </label>
  );
}

function Purpose({ way, choose }: { way: Way; choose: (way: Way) => void }) {
  return (
    <div className="form-row">
      <span>Purpose</span>
      <Segmented
        label="Purpose"
        value={way}
        options={[
          { value: 'look', text: 'View it' },
          { value: 'store', text: 'Store in a service' },
        ]}
        choose={choose}
      />
    </div>
  );
}

function ServiceField({ value, change }: { value: string; change: (value: string) => void }) {
  return (
    <label className="form-row">
      <span>Service name</span>
      <input
        className="input"
        value={value}
        required
        spellCheck={false}
        onChange={(event) => change(event.target.value)}
      />
    </label>
  );
}
