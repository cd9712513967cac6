package state

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"redflag/api"
)

// Limits of an encoded entry in bytes, including its header.
const (
	// MaxEntry is the limit of an ordinary entry.
	MaxEntry = 256 << 10
	// MaxMetadataEntry is the limit of an entry that carries signed metadata or a patch set. It is larger because the
	// operator's request contains the metadata a second time, in base64.
	MaxMetadataEntry = 5 << 19
)

// ErrCorrupt means that this version cannot apply an entry: the magic byte, the
// schema version, the type or the body is wrong or unknown. The node must stop,
// because skipping the entry would make its state differ from the others.
var ErrCorrupt = errors.New("entry cannot be applied by this version")

const (
	entryMagic    = 0xF5
	entrySchema   = 1
	entryHeader   = 12 // magic, schema, type (2 bytes), leader's time in Unix nanoseconds (8 bytes)
	entryTimeFrom = 4
)

// EntryType identifies what an entry does. A number is never reused.
type EntryType uint16

// The types of entry.
const (
	TypeInitCluster     EntryType = 1
	TypePutNode         EntryType = 2
	TypeRemoveNode      EntryType = 3
	TypeCreateToken     EntryType = 4
	TypeRevokeToken     EntryType = 5
	TypeEnrolAgent      EntryType = 6
	TypePublishArtifact EntryType = 7
	TypePutTrust        EntryType = 8
	TypeCreateRollout   EntryType = 9
	TypeCancelRollout   EntryType = 10
	TypeLease           EntryType = 11
	TypeReports         EntryType = 12
	TypeChangeSettings  EntryType = 13
	TypeTick            EntryType = 14
	TypeChangeRollout   EntryType = 15
	TypeCancelCommand   EntryType = 16
	TypeBatch           EntryType = 25
	TypeAnnounce        EntryType = 26
	TypePutOnlineKey    EntryType = 40

	TypeEditSettings   EntryType = 60
	TypeChangeCA       EntryType = 41
	TypeConfirmTrust   EntryType = 42
	TypeRevokeAgent    EntryType = 43
	TypeAudit          EntryType = 44
	TypePutOperator    EntryType = 45
	TypeRevokeOperator EntryType = 46
	TypeWithdrawAgent  EntryType = 47

	TypeLabelAgent EntryType = 70
	TypeMoveAgent  EntryType = 71

	TypeAssignCoordinators EntryType = 80

	TypeSigned           EntryType = 90
	TypeUpgradeOperator  EntryType = 91
	TypeRotateSealingKey EntryType = 95
	TypeRecoverOperator  EntryType = 96
	TypeFollowUp         EntryType = 100
	TypeUnassign         EntryType = 101
	TypeSetOffline       EntryType = 102
	TypeAnnounceChange   EntryType = 103
	TypeEndSoak          EntryType = 104
	TypeSetSilent        EntryType = 105
	TypeReplaceCommand   EntryType = 106
	TypeMakeWay          EntryType = 109
	TypeNoteRepair       EntryType = 113

	TypeRecordEvent EntryType = 110
	TypeHandleEvent EntryType = 111

	TypeNoteNotifier EntryType = 112

	TypeRecordRestore EntryType = 130
	TypeRecordBackup  EntryType = 131
	TypeAdmitAgent    EntryType = 132

	TypeAccept            EntryType = 140
	TypeWithdrawException EntryType = 141

	TypePutProvider    EntryType = 150
	TypeRemoveProvider EntryType = 151
	TypeWitnessKeys    EntryType = 152
	TypeSignIn         EntryType = 153
	TypeSignOut        EntryType = 154

	TypeDescribeSet EntryType = 160
	TypeNoteLate    EntryType = 161
	TypeSeeLate     EntryType = 162

	TypeReportPolicy EntryType = 163
	TypePausePolicy  EntryType = 164
	TypeRemovePolicy EntryType = 165

	TypeExtendOperator EntryType = 178
)

// body is the content of an entry. apply validates each record before it changes
// anything, so a refused record has no effect.
type body interface {
	entryType() EntryType
	apply(t *tx) []*api.Error
}

var bodies = map[EntryType]func([]byte) (body, error){
	TypeInitCluster:     decodeAs[InitCluster],
	TypePutNode:         decodeAs[PutNode],
	TypeRemoveNode:      decodeAs[RemoveNode],
	TypeCreateToken:     decodeAs[CreateToken],
	TypeRevokeToken:     decodeAs[RevokeToken],
	TypeEnrolAgent:      decodeAs[EnrolAgent],
	TypePublishArtifact: decodeAs[PublishArtifact],
	TypePutTrust:        decodeAs[PutTrust],
	TypeCreateRollout:   decodeAs[CreateRollout],
	TypeCancelRollout:   decodeAs[CancelRollout],
	TypeLease:           decodeAs[Lease],
	TypeReports:         decodeAs[Reports],
	TypeChangeSettings:  decodeAs[ChangeSettings],
	TypeTick:            decodeAs[Tick],
	TypeChangeRollout:   decodeAs[ChangeRollout],
	TypeCancelCommand:   decodeAs[CancelCommand],
	TypeAnnounce:        decodeAs[Announce],
	TypePutOnlineKey:    decodeAs[PutOnlineKey],

	TypeEditSettings:   decodeAs[EditSettings],
	TypeChangeCA:       decodeAs[ChangeCA],
	TypeConfirmTrust:   decodeAs[ConfirmTrust],
	TypeRevokeAgent:    decodeAs[RevokeAgent],
	TypeAudit:          decodeAs[Audit],
	TypePutOperator:    decodeAs[PutOperator],
	TypeRevokeOperator: decodeAs[RevokeOperator],
	TypeExtendOperator: decodeAs[ExtendOperator],
	TypeWithdrawAgent:  decodeAs[WithdrawAgent],

	TypeLabelAgent: decodeAs[LabelAgent],
	TypeMoveAgent:  decodeAs[MoveAgent],

	TypeAssignCoordinators: decodeAs[AssignCoordinators],

	TypeUpgradeOperator:  decodeAs[UpgradeOperator],
	TypeRotateSealingKey: decodeAs[RotateSealingKey],
	TypeRecoverOperator:  decodeAs[RecoverOperator],
	TypeFollowUp:         decodeAs[FollowUp],
	TypeUnassign:         decodeAs[Unassign],
	TypeSetOffline:       decodeAs[SetOffline],
	TypeAnnounceChange:   decodeAs[AnnounceChange],
	TypeReplaceCommand:   decodeAs[ReplaceCommand],
	TypeMakeWay:          decodeAs[MakeWay],
	TypeEndSoak:          decodeAs[EndSoak],
	TypeNoteRepair:       decodeAs[NoteRepair],
	TypeSetSilent:        decodeAs[SetSilent],

	TypeRecordEvent: decodeAs[RecordEvent],
	TypeHandleEvent: decodeAs[HandleEvent],

	TypeNoteNotifier: decodeAs[NoteNotifier],

	TypeRecordRestore: decodeAs[RecordRestore],
	TypeRecordBackup:  decodeAs[RecordBackup],
	TypeAdmitAgent:    decodeAs[AdmitAgent],

	TypeAccept:            decodeAs[Accept],
	TypeWithdrawException: decodeAs[WithdrawException],

	TypePutProvider:    decodeAs[PutProvider],
	TypeRemoveProvider: decodeAs[RemoveProvider],
	TypeWitnessKeys:    decodeAs[WitnessKeys],
	TypeSignIn:         decodeAs[SignIn],
	TypeSignOut:        decodeAs[SignOut],

	TypeDescribeSet: decodeAs[DescribeSet],
	TypeNoteLate:    decodeAs[NoteLate],
	TypeSeeLate:     decodeAs[SeeLate],

	TypeReportPolicy: decodeAs[ReportPolicy],
	TypePausePolicy:  decodeAs[PausePolicy],
	TypeRemovePolicy: decodeAs[RemovePolicy],
}

// Batch and Signed entries contain other entries. Their decoders are registered here, because listing the decoders in
// the map bodies would cause an initialisation cycle.
func init() {
	bodies[TypeBatch] = decodeBatch
	bodies[TypeSigned] = decodeSigned
}

func decodeAs[T body](b []byte) (body, error) {
	var v T
	err := unmarshal(b, &v)
	return v, err
}

// EncodeEntry encodes value as a log entry with the time now. value is an entry struct of this package, or a pointer
// to one. It returns a CodeTooLarge error if the entry exceeds the limit of its type, and a CodeInvalid error if
// Apply could not decode the entry.
func EncodeEntry(typ EntryType, now time.Time, value any) ([]byte, error) {
	b, ok := value.(body)
	if !ok || b.entryType() != typ {
		return nil, fmt.Errorf("encode entry: %T is not the body of type %d", value, typ)
	}
	enc, err := marshal(value)
	if err != nil {
		return nil, err
	}
	out := make([]byte, entryHeader, entryHeader+len(enc))
	out[0] = entryMagic
	out[1] = entrySchema
	binary.BigEndian.PutUint16(out[2:], uint16(typ))
	StampEntry(out, now)
	out = append(out, enc...)
	if err := checkSize(typ, len(out)); err != nil || typ == TypeBatch { // EncodeRecord has already checked the records of a batch
		return out, err
	}
	if _, err := bodies[typ](enc); err != nil { // an entry that cannot be decoded would stop every node
		return nil, errNotStorable()
	}
	return out, nil
}

// StampEntry sets the time of an encoded entry. The leader calls it for entries
// that other nodes encoded, so that all times come from the leader's clock.
func StampEntry(entry []byte, now time.Time) {
	binary.BigEndian.PutUint64(entry[entryTimeFrom:], uint64(now.UnixNano()))
}

// CheckEntry returns an error that wraps ErrCorrupt if Apply could not apply the
// entry, and a CodeTooLarge error if it exceeds its limit. The leader checks
// entries of other nodes before it appends them to the log.
func CheckEntry(entry []byte) error {
	_, b, err := decodeEntry(entry)
	if err != nil {
		return err
	}
	return checkSize(b.entryType(), len(entry))
}

// TypeOfEntry returns the type of an encoded entry, or 0 if it is not an entry.
func TypeOfEntry(entry []byte) EntryType {
	if len(entry) < entryHeader || entry[0] != entryMagic || entry[1] != entrySchema {
		return 0
	}
	return EntryType(binary.BigEndian.Uint16(entry[2:]))
}

func decodeEntry(entry []byte) (time.Time, body, error) {
	typ := TypeOfEntry(entry)
	decode, ok := bodies[typ]
	if !ok {
		return time.Time{}, nil, fmt.Errorf("%w: type %d, %d bytes", ErrCorrupt, typ, len(entry))
	}
	b, err := decode(entry[entryHeader:])
	if err != nil {
		return time.Time{}, nil, fmt.Errorf("%w: type %d: %w", ErrCorrupt, typ, err)
	}
	nanos := int64(binary.BigEndian.Uint64(entry[entryTimeFrom:]))
	return time.Unix(0, nanos).UTC(), b, nil
}

func checkSize(typ EntryType, size int) error {
	limit := MaxEntry
	switch typ {
	case TypePublishArtifact, TypePutTrust, TypeSigned, TypeDescribeSet:
		limit = MaxMetadataEntry
	default:
	}
	if size > limit {
		return api.Errorf(api.CodeTooLarge, "a change of %d bytes is too large", size).
			WithHint("at most %d bytes fit", limit)
	}
	return nil
}
