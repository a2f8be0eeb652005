// The button that deletes an uploaded file, after a question.

import { useState } from 'react';
import { deleteFile } from '../../data/api';
import { usePage } from '../../data/state';
import { forget } from '../../data/use-query';
import { Dialog } from '../../ui/dialog';
import { Failure } from '../../ui/tenant-choice';

interface Props {
  id: string;
  name: string;
}

export function DeleteFile({ id, name }: Props) {
  const [isAsking, setAsking] = useState(false);
  return (
    <>
      <button
        type="button"
        className="button quiet small"
        aria-label={`Delete ${name}`}
        onClick={() => setAsking(true)}
      >
        Delete
      </button>
      {isAsking && <Question id={id} name={name} close={() => setAsking(false)} />}
    </>
  );
}

function Question({ id, name, close }: Props & { close: () => void }) {
  const { state, update, notify } = usePage();
  const [failure, setFailure] = useState<unknown>(null);
  const remove = async () => {
    await deleteFile(id, { tenant: state.tenant });
    notify(`${name} is deleted`);
    close();
    update({ file: '', against: '', focus: '', func: '' }, 'replace');
    forget();
  };
  return (
    <Dialog title="Delete a file" close={close}>
      <div className="form upload">
        <p>
          This deletes <b>{name}</b> for all users, and links to it stop working. It cannot be undone.
        </p>
        <Failure error={failure} />
        <div className="form-actions">
          <button type="button" className="button primary" onClick={() => void remove().catch(setFailure)}>
            Delete the file
          </button>
        </div>
      </div>
    </Dialog>
  );
}
