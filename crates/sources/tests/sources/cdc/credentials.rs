//! The columns of real schemas that are credentials, and those beside them that are not.

use watershed_sources::cdc::credentials::{Shape, is_hidden};

/// A table, its credentials, and its other text columns.
#[rustfmt::skip]
const SCHEMAS: [(&str, &str, &str); 24] = [
    // Django.
    ("auth_user", "password", "username first_name email last_login"),
    ("django_session", "session_key session_data", "expire_date"),
    ("django_admin_log", "", "object_id object_repr change_message"),
    ("auth_permission", "", "name codename"),
    ("authtoken_token", "key", "created"),
    // Rails with Devise.
    ("users", "encrypted_password reset_password_token confirmation_token unlock_token password_digest password_salt",
        "email reset_password_sent_at remember_created_at current_sign_in_ip unconfirmed_email confirmation_sent_at"),
    ("users", "otp_secret encrypted_otp_secret_iv otp_backup_codes tokens", "otp_required_at"),
    ("sessions", "session_id data", "created_at"),
    ("ar_internal_metadata", "", "key value"),
    // Laravel.
    ("users", "password remember_token two_factor_secret two_factor_recovery_codes", "name email_verified_at"),
    ("password_reset_tokens", "token", "email"),
    ("sessions", "id payload", "ip_address user_agent"),
    ("personal_access_tokens", "token", "tokenable_type name abilities"),
    ("jobs", "", "id queue payload"),
    // Auth.js.
    ("accounts", "refresh_token access_token id_token session_state", "type provider providerAccountId scope token_type"),
    ("Session", "sessionToken sessiontoken", "userId expires"),
    ("verification_token", "token", "identifier"),
    // Supabase.
    ("users", "recovery_token email_change_token_new email_change_token_current phone_change_token reauthentication_token",
        "email_change phone_change raw_user_meta_data recovery_sent_at"),
    ("refresh_tokens", "token parent", "user_id"),
    ("one_time_tokens", "token_hash", "token_type relates_to"),
    ("flow_state", "auth_code code_challenge provider_access_token provider_refresh_token", "code_challenge_method auth_code_issued_at"),
    ("sessions", "refresh_token_hmac_key", "aal user_agent"),
    ("oauth_clients", "client_secret_hash", "token_endpoint_auth_method"),
    // Any application.
    ("orders", "password_hash api_key", "token_count tokens author parent key code hash content_hash secret_santa public_key"),
];

#[test]
fn credentials_of_real_schemas_are_hidden_and_nothing_else() {
    for (table, credentials, others) in SCHEMAS {
        for (names, is_secret) in [(credentials, true), (others, false)] {
            for name in names.split_whitespace() {
                assert_eq!(
                    is_hidden(table, name, Shape::Other, &[]),
                    is_secret,
                    "{table}.{name}"
                );
            }
        }
    }
}

#[test]
fn flags_measures_ids_and_kept_columns_stay() {
    for (table, name, shape, kept, is_secret) in [
        ("users", "has_password", Shape::Flag, "", false),
        ("models", "cost_per_token", Shape::Number, "", false),
        ("mfa_challenges", "otp_code", Shape::Number, "", true),
        ("sessions", "id", Shape::Number, "", false),
        ("sessions", "id", Shape::Uuid, "", false),
        ("sessions", "sessionToken", Shape::Uuid, "", true),
        ("links", "share_token", Shape::Other, "share_token", false),
        (
            "links",
            "share_token",
            Shape::Other,
            "links.share_token",
            false,
        ),
        (
            "links",
            "share_token",
            Shape::Other,
            "other.share_token",
            true,
        ),
    ] {
        assert_eq!(
            is_hidden(table, name, shape, &[kept.to_owned()]),
            is_secret,
            "{table}.{name} {kept}"
        );
    }
}
