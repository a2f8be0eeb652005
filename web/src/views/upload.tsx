// Upload of files: to look at (kept as files, shared by address), or into a service as if they were pushed.

import { useEffect, useState } from 'react';
import { uploadFile } from '../data/api';
import { usePage } from '../data/state';
import { base64, FILE_BYTES_MAX, read, send, serviceOf, type Upload as File_ } from '../data/upload';
import { OF_SERVICE } from '../data/url';
import { forget, messageOf } from '../data/use-query';
import { formatValue } from '../data/units';
import { Dialog } from '../ui/dialog';
import { Segmented } from '../ui/segmented';

interface Props {
  dropped: File[];
  close: () => void;
}

type Way = 'look' | 'store';

export function Upload({ dropped, close }: Props) {
  const { state, update, refresh, notify } = usePage();
  const [files, setFiles] = useState<File_[]>([]);
  const [way, setWay] = useState<Way>('look');
  const [service, setService] = useState('');
  const [problem, setProblem] = useState('');
  const [sending, setSending] = useState<{ abort: AbortController; done: number } | null>(null);

  const add = async (list: File[]) => {
    const read_ = await Promise.allSettled(list.map(read));
    const found = read_.flatMap((each) => (each.status === 'fulfilled' ? [each.value] : []));
    setProblem(
      read_
        .flatMap((each, i) => (each.status === 'rejected' ? [`${list[i].name}: ${messageOf(each.reason)}`] : []))
        .join('. '),
    );
    setFiles(found);
    if (found[0]) setService((before) => before || serviceOf(found[0].name));
  };
  /** One after the other; one that is refused does not stop the others. Null if all are. */
  const each = async <T,>(
    signal: AbortSignal,
    run: (file: File_) => Promise<T>,
  ): Promise<{ good: { file: File_; answer: T }[]; bad: string[] } | null> => {
    const good: { file: File_; answer: T }[] = [];
    const bad: string[] = [];
    for (const [i, file] of files.entries()) {
      try {
        good.push({ file, answer: await run(file) });
      } catch (error) {
        if (signal.aborted) throw error;
        bad.push(files.length > 1 ? `${file.name}: ${messageOf(error)}` : messageOf(error));
      }
      setSending((before) => before && { ...before, done: i + 1 });
    }
    if (good.length) return { good, bad };
    setProblem(bad.join('. '));
    setSending(null);
    return null;
  };
  useEffect(() => {
    if (dropped.length) void add(dropped);
  }, [dropped]);

  const store = async (signal: AbortSignal) => {
    const done = await each(signal, (file) => send(file, service, { tenant: state.tenant, signal }));
    if (!done) return false;
    const skipped = done.good.flatMap(({ file, answer }) => answer.map((sentence) => `${file.name}: ${sentence}`));
    const stored =
      done.good.length === 1 ? `${done.good[0].file.name} is stored` : `${done.good.length} files are stored`;
    notify([stored, ...skipped, ...done.bad].join('. '));
    update({ ...OF_SERVICE, view: 'explore', service, search: '', from: 'now-15m', until: 'now' });
    refresh();
    return true;
  };
  const look = async (signal: AbortSignal) => {
    const done = await each(signal, (file) =>
      uploadFile(file.name.slice(-120), base64(file.bytes), { tenant: state.tenant, signal }),
    );
    if (!done) return false;
    const ids = done.good.map(({ answer }) => answer.id);
    forget();
    notify(
      [
        ids.length === 1 ? 'Stored: the link to this page opens it' : `${ids.length} files are stored`,
        ...done.bad,
      ].join('. '),
    );
    // Two files are uploaded to be compared; of more, the first shows.
    update({
      view: 'files',
      file: ids[0],
      against: ids.length === 2 ? ids[1] : '',
      kind: '',
      focus: '',
      func: '',
      search: '',
      pane: 'both',
    });
    return true;
  };
  const submit = async () => {
    const abort = new AbortController();
    setSending({ abort, done: 0 });
    setProblem('');
    try {
      if (await (way === 'look' ? look(abort.signal) : store(abort.signal))) close();
    } catch (error) {
      if (!abort.signal.aborted) setProblem(messageOf(error));
      setSending(null);
    }
  };
  const tooLarge = way === 'look' ? files.find((file) => file.bytes.length > FILE_BYTES_MAX) : undefined;
  const obstacle = tooLarge
    ? `${tooLarge.name} is larger than ${formatValue(FILE_BYTES_MAX, 'bytes')}: store it in a service instead.`
    : '';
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
          void submit();
        }}
      >
        <label className="drop">
          <input
            type="file"
            multiple
            aria-label="Files"
            onChange={(event) => void add([...(event.target.files ?? [])])}
          />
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
        <div className="form-row">
          <span>Purpose</span>
          <Segmented
            label="Purpose"
            value={way}
            options={[
              { value: 'look', text: 'View it' },
              { value: 'store', text: 'Store in a service' },
            ]}
            choose={setWay}
          />
        </div>
        {way === 'store' && (
          <label className="form-row">
            <span>Service name</span>
            <input
              className="input"
              value={service}
              pattern="[a-zA-Z0-9_.\/\-]+"
              title="Letters, digits, _ . / -"
              required
              spellCheck={false}
              onChange={(event) => setService(event.target.value)}
            />
          </label>
        )}
        {(problem || obstacle) && (
          <p className="problem" role="alert">
            {problem || obstacle}
          </p>
        )}
        <p className="hint">
          {way === 'look'
            ? `Stored as a file of ${state.tenant ? `tenant ${state.tenant}` : 'your tenant'}: share its link to show it to others.${files.length === 2 ? ' Two files are compared.' : ''}`
            : 'Stored like any pushed profile, with the current time.'}
        </p>
        <div className="form-actions">
          {sending && (
            <button type="button" className="button" onClick={() => sending.abort.abort()}>
              Cancel
            </button>
          )}
          <button
            type="submit"
            className="button primary"
            disabled={!files.length || (way === 'store' && !service) || Boolean(obstacle) || sending !== null}
          >
            {sending ? `Sending${files.length > 1 ? ` ${sending.done + 1} of ${files.length}` : ''}…` : 'Upload'}
          </button>
        </div>
      </form>
    </Dialog>
  );
}
